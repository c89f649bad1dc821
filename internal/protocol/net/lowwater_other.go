//go:build !linux

package net

import "net"

func newByteWaiter(net.Conn) byteWaiter { return nil }
