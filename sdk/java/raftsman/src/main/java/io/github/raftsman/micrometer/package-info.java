/** Job metrics. This package needs {@code micrometer-core}. */
package io.github.raftsman.micrometer;
