/** JSON codecs for Jackson 2 and 3. Each class needs its version of {@code jackson-databind}. */
package io.github.raftsman.jackson;
