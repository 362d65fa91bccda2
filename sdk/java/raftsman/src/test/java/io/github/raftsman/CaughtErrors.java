package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.function.Executable;

/**
 * Records what a job catches, so that the test can assert on it afterwards. An assertion inside a job only fails that
 * job, which a test that expects a failure does not notice.
 */
final class CaughtErrors {
    private final List<Throwable> errors = new CopyOnWriteArrayList<>();

    void swallow(Executable call) {
        try {
            call.execute();
        } catch (Throwable e) {
            errors.add(e);
        }
    }

    void assertTypes(Class<?>... types) {
        assertEquals(types.length, errors.size(), "the job caught " + errors);
        for (int i = 0; i < types.length; i++) {
            assertInstanceOf(types[i], errors.get(i));
        }
    }
}
