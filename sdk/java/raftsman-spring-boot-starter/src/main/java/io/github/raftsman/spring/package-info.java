/**
 * Spring Boot integration. Bean methods annotated with {@link io.github.raftsman.JobRunnerItem} execute jobs, and a
 * {@link io.github.raftsman.JobClient} is available for injection.
 */
package io.github.raftsman.spring;
