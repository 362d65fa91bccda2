package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

class ErrorTextTest {
    @Test
    void cycleOfCausesEndsBeforeItRepeats() {
        Exception inner = new Exception("inner");
        Exception outer = new Exception("outer", inner);
        inner.initCause(outer);
        assertEquals("outer\nCaused by: java.lang.Exception: inner", ErrorText.withCause("outer", outer));
    }
}
