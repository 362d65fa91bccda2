module sdkpeers

go 1.26.0

require (
	github.com/jackc/pgx/v5 v5.11.0
	github.com/raftsman/raftsman/sdk/go v0.0.0
	github.com/riverqueue/river v0.51.3
	github.com/riverqueue/river/riverdriver/riverpgxv5 v0.51.3
)

// setup.sh links the SDK there.
replace github.com/raftsman/raftsman/sdk/go => ./raftsman
