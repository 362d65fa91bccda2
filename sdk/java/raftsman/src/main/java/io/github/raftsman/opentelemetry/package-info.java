/** Spans for submits and executions. This package needs {@code opentelemetry-api}. */
package io.github.raftsman.opentelemetry;
