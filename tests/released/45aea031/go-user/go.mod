module go-user

go 1.27

require github.com/raftsman/raftsman/sdk/go v0.0.0

replace github.com/raftsman/raftsman/sdk/go => ../../../../sdk/go
