/** A cluster for integration tests. For unit tests, see {@link io.github.raftsman.JobTester}. */
package io.github.raftsman.testing;
