//go:build !linux

package child

import "os/exec"

func stopWithParent(*exec.Cmd) {}
