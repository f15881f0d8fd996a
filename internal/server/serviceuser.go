package server

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// checkAsService reads the configuration and its files again with the permissions of the packaged service, if root
// checks that service's file. The service runs as the owner of its data directory.
func (s *source) checkAsService(data string) error {
	if path, _ := filepath.Abs(s.file); path != packagedConfig || os.Geteuid() != 0 {
		return nil
	}
	info, err := os.Stat(data)
	if err != nil {
		return nil // the node has not created it yet
	}
	owner, err := user.LookupId(strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid)))
	if err != nil || owner.Uid == "0" {
		return nil // without an account, its groups are unknown
	}
	err = runAs(owner, func() error {
		_, err := s.readAndCheck() // a config caches the certificates that it has loaded
		return err
	})
	if err != nil {
		return fmt.Errorf("the service runs as the user %s, which cannot use a file: %w; give that user access, for example with chown",
			owner.Username, err)
	}
	return nil
}

// runAs changes the effective user and the groups of the whole process while do runs. It requires root.
func runAs(u *user.User, do func() error) (err error) {
	names, err := u.GroupIds()
	if err != nil {
		return err
	}
	number := func(id string) int {
		n, _ := strconv.Atoi(id) // IDs are decimal on Unix
		return n
	}
	var groups []int
	for _, name := range names {
		groups = append(groups, number(name))
	}
	ownGroups, err := os.Getgroups()
	if err != nil {
		return err
	}
	ownGroup := os.Getegid()
	defer func() {
		err = errors.Join(err, syscall.Seteuid(0), syscall.Setegid(ownGroup), syscall.Setgroups(ownGroups))
	}()
	if err := errors.Join(syscall.Setgroups(groups), syscall.Setegid(number(u.Gid)), syscall.Seteuid(number(u.Uid))); err != nil {
		return err
	}
	return do()
}
