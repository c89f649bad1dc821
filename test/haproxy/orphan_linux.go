package haproxy

import "syscall"

// endsWithTest keeps HAProxy from outliving a test process that is killed or times out.
func endsWithTest() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
