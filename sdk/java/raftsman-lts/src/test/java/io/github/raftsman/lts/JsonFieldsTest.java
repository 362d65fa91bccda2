package io.github.raftsman.lts;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import com.github.ltsopensource.core.domain.Job;
import java.util.Collections;
import java.util.Map;
import org.junit.jupiter.api.Test;

class JsonFieldsTest {
    @Test
    void savedJobKeepsLargeNumbersFlagsAndParams() {
        Job job = new Job();
        job.setTaskId("quote \" backslash \\ control \1");
        job.setTriggerTime(Long.MAX_VALUE - 1);
        job.setNeedFeedback(true);
        job.setParam("payload", "{\"a\": 1}");
        String saved = BeanText.of(job);
        assertEquals(saved, BeanText.of(JobFields.fromSaved(JsonFields.read(saved))));
    }

    @Test
    void fieldsAfterADeeplyNestedPayloadAreRead() {
        String payload = String.join("", Collections.nCopies(100, "[")) + String.join("", Collections.nCopies(100, "]"));
        Map<String, Object> fields = JsonFields.read("{\"payload\":" + payload + ",\"priority\":-5,\"owner\":null}");
        assertEquals("-5", JsonFields.text(fields, "priority"));
        assertNull(JsonFields.text(fields, "owner"));
    }
}
