//go:build !linux

package net

import "net"

func acknowledgeNow(net.Conn) {}
