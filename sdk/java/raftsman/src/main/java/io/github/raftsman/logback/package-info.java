/** Copies log output to the job log. This package needs {@code logback-classic}. */
package io.github.raftsman.logback;
