// Package devcmd holds the sim and demo commands. No other command package imports the simulator or the demo.
package devcmd
