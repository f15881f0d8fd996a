package doctor

import (
	"slices"
	"testing"
)

func TestBlocksAreParsed(t *testing.T) {
	root := parseBlocks(`} { } # priority 1
vrrp_script a { script "/bin/sh -c 'a # {b}'" }
vrrp_instance b
{
    ! priority 2
    Priority 3 # comment
    virtual_ipaddress { 10.0.0.100/32 dev eth0
        10.0.0.101
    }
    interface`)
	instance := root.find("vrrp_instance")[0]
	got := append([]string{root.value("vrrp_script", "script"), instance.word(1), instance.value("priority"), instance.value("interface")},
		instance.items("virtual_ipaddress")...)
	if want := []string{"/bin/sh -c 'a # {b}'", "b", "3", "", "10.0.0.100/32", "10.0.0.101"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
