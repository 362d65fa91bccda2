package io.github.raftsman;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class AddressTest {
    @Test
    void commonAddressFormsAreParsed() {
        assertEquals(
                "[n1:5870, n2:1, 10.0.0.1:5870, [::1]:7, [fe80::1%eth0]:5870]",
                Address.list("n1, http://n2:1/,10.0.0.1,,[::1]:7,fe80::1%eth0").toString());
        assertTrue(Address.list("https://n1:5870").get(0).isHttps);
    }

    @ParameterizedTest
    @ValueSource(strings = {"", " , ", "n1:x", "n1:0", "n1:65536", "n1:5870:x", "n1/path", "n 1", "ftp://n1", "[::1"})
    void invalidAddressIsRejected(String text) {
        assertThrows(SettingException.class, () -> Address.list(text));
    }
}
