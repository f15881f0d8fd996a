package doctor

import (
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"trine/internal/util/textfile"
)

const (
	ofKeepalived   = "keepalived"
	keepalivedFile = "/etc/keepalived/keepalived.conf"
	vrrpProtocol   = 112
	editKeepalived = "correct " + keepalivedFile + ", and run systemctl restart keepalived"
)

// floatingAddress checks the programs that move the load balancer's address between the nodes' machines. It reports
// nothing unless keepalived is configured for that address on this machine. Only the kernel's tables of sockets show
// which programs run, so these checks need neither root nor systemd.
func (e *examination) floatingAddress() {
	if e.LoadBalancer == "" || !e.known {
		return
	}
	config, err := readBlocks(keepalivedFile)
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			e.warn(ofKeepalived, "run trine doctor as root", "failed to check the floating address: %v", err)
		}
		return
	}
	instance, floating := e.findInstance(config)
	if instance == nil {
		return
	}
	e.keepalivedRuns()
	e.keepalivedInstance(instance, floating)
	for _, script := range config.find("vrrp_script") {
		if slices.Contains(instance.items("track_script"), script.word(1)) {
			e.trackedScript(script.word(1), script.value("script"), floating)
		}
	}
	e.notifyScripts(instance, floating)
	e.singleOwner(floating)
	e.haproxy(floating)
	e.conntrackd(floating)
}

// findInstance returns the VRRP instance for the load balancer and its address, or nil.
func (e *examination) findInstance(config *block) (*block, netip.Addr) {
	balancer, _ := net.DefaultResolver.LookupNetIP(e.ctx, "ip", e.LoadBalancer) // the check of the addresses reports an error
	for _, instance := range config.find("vrrp_instance") {
		own, items := instance.word(1) == "trine", instance.items("virtual_ipaddress")
		for _, item := range items {
			text, _, _ := strings.Cut(item, "/")
			ip, err := netip.ParseAddr(text)
			isBalancer := slices.ContainsFunc(balancer, func(a netip.Addr) bool { return a.Unmap() == ip })
			// If the load balancer's address is translated, HAProxy listens on another one.
			if err == nil && (isBalancer || own && e.listensOn(ip)) {
				return instance, ip
			}
		}
		if own {
			e.problem(ofKeepalived, editKeepalived, "keepalived moves the address %q, but --load-balancer is %s",
				strings.Join(items, " "), e.LoadBalancer)
		}
	}
	return nil, netip.Addr{}
}

func (e *examination) keepalivedRuns() {
	if hasSocket("raw", vrrpProtocol) {
		e.ok(ofKeepalived, "keepalived is running")
		return
	}
	e.problem(ofKeepalived, "run systemctl enable --now keepalived; if it stops again, see journalctl -u keepalived",
		"keepalived is not running, so this machine cannot take the floating address")
}

// keepalivedInstance checks the values that differ between machines.
func (e *examination) keepalivedInstance(instance *block, floating netip.Addr) {
	priority := instance.value("priority")
	if n, err := strconv.ParseUint(priority, 10, 8); priority != "" && priority[0] != '$' && (err != nil || n == 0) {
		e.problem(ofKeepalived, editKeepalived, "the priority %q is not a number from 1 to 255", priority)
	}
	name := instance.value("interface")
	if name == "" || name[0] == '$' { // keepalived has a default, or substitutes a parameter
		return
	}
	inNetwork := interfacesWith(func(a netip.Prefix) bool { return !a.IsSingleIP() && a.Contains(floating) })
	_, err := net.InterfaceByName(name)
	switch {
	case err != nil:
		e.problem(ofKeepalived, editKeepalived, "keepalived uses the interface %s, which does not exist", name)
	case len(inNetwork) > 0 && !slices.Contains(inNetwork, name):
		e.problem(ofKeepalived, editKeepalived, "keepalived uses the interface %s, but the network of %s is on %s", name, floating, inNetwork[0])
	default:
		e.ok(ofKeepalived, "keepalived moves %s on the interface %s", floating, name)
	}
}

// The parts of a script that contain an address.
var (
	sourceFilter = regexp.MustCompile(`\bss .*\bsrc \[?([\w.:]*\w)`)
	probeURL     = regexp.MustCompile(`https?://[^\s'"]+/readyz`)
	unixSocket   = regexp.MustCompile(`--unix-socket[ =](\S+)`)
	tickleFilter = regexp.MustCompile(`grep '\^([^']+):' *\| *(?:exec +)?"?(\S*tickle_tcp)`)
)

// trackedScript checks the addresses in a script that decides whether this machine may have the floating address.
// It does not run the script, which is meant for root.
func (e *examination) trackedScript(name, command string, floating netip.Addr) {
	if m := sourceFilter.FindStringSubmatch(command); m != nil && !strings.Contains(m[1], floating.String()+":") && m[1] != floating.String() {
		e.problem(ofKeepalived, editKeepalived, "the script %s looks for HAProxy on %s instead of %s", name, m[1], floating)
	}
	probe, err := url.Parse(probeURL.FindString(command))
	if err != nil || probe.Host == "" || !e.serving() {
		return
	}
	const effect = "; when this machine returns after a network failure, it may take the floating address and disconnect all clients"
	if m := unixSocket.FindStringSubmatch(command); m != nil {
		if _, err := os.Stat(m[1]); errors.Is(err, fs.ErrNotExist) {
			e.warn(ofKeepalived, "restart Trine", "the script %s connects to %s, which does not exist"+effect, name, m[1])
		}
		return
	}
	host := probe.Hostname()
	ips, _ := net.DefaultResolver.LookupNetIP(e.ctx, "ip", host) // an unknown name has none
	own := func(ip netip.Addr) bool { return ip.Unmap() != floating && isLocal(ip) }
	if !slices.ContainsFunc(ips, own) || probe.Port() != "" && e.answers(host, probe.Port()) != nil {
		e.warn(ofKeepalived, editKeepalived, "the script %s probes %s, which is not an HTTP listener of this node"+effect, name, probe.Host)
	}
}

// notifyScripts checks the scripts that reset the connections of the address's former owner.
func (e *examination) notifyScripts(instance *block, floating netip.Addr) {
	for _, command := range slices.Compact([]string{instance.value("notify_master"), instance.value("notify_backup")}) {
		script, _, _ := strings.Cut(command, " ")
		if !strings.HasPrefix(script, "/") {
			continue
		}
		info, err := os.Stat(script)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			e.warn(ofKeepalived, "restore the script, and run systemctl restart keepalived", "%s does not exist"+slowFailover, script)
		case err == nil && info.Mode()&0o111 == 0:
			e.warn(ofKeepalived, "run chmod 755 "+script+", and systemctl restart keepalived", "%s is not executable"+slowFailover, script)
		}
		text, _ := textfile.ReadUnchecked(script, textfile.SmallMax) // it may be another program, or only for root
		m := tickleFilter.FindStringSubmatch(string(text))
		if m == nil {
			continue
		}
		if address := strings.ReplaceAll(m[1], `\`, ""); address != floating.String() {
			e.warn(ofKeepalived, "correct the address in the script", "%s resets the connections of %s instead of %s"+slowFailover, script, address, floating)
		}
		if _, err := os.Stat(m[2]); strings.HasPrefix(m[2], "/") && errors.Is(err, fs.ErrNotExist) {
			e.warn(ofKeepalived, "install the package resource-agents, or resource-agents-extra on Ubuntu 24.04",
				"%s runs %s, which does not exist"+slowFailover, script, m[2])
		}
	}
}
