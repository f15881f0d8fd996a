# shellcheck shell=bash
# Sourced by the peer programs.

# preload_disk_faults FILE DIR makes the control file FILE stall or slow the files below DIR for every program
# that the shell starts afterwards. It does nothing if FILE is empty, and otherwise needs a C compiler.
preload_disk_faults() {
	[[ -n $1 ]] || return 0
	local library=$1.so
	[[ -f $library ]] || cc -O1 -Wall -Wextra -Werror -shared -fPIC -o "$library" "$(dirname "${BASH_SOURCE[0]}")/diskfault.c" -ldl
	DISK_FAULT_DIR=$(realpath -m "$2")
	export DISK_FAULT_DIR DISK_FAULT_FILE=$1 LD_PRELOAD=$library
}
