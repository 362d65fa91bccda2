/**
 * Submits jobs to a Raftsman cluster and executes them.
 *
 * <p>{@link io.github.raftsman.JobClient} submits and manages jobs, waits for results and receives feedback.
 * {@link io.github.raftsman.TaskTracker} executes jobs with the registered {@link io.github.raftsman.JobRunner}s. Both
 * are thread-safe and must be closed.
 *
 * <p>Addresses, TLS settings and the token come from the environment by default; see {@link io.github.raftsman.Access}.
 */
package io.github.raftsman;
