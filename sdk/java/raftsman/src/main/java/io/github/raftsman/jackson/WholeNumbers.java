package io.github.raftsman.jackson;

import java.io.IOException;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Lets 5.0 into an integer field, but not 19.99. Jackson either rejects both or truncates the second. */
final class WholeNumbers {
    /** Matches a string, to skip it, or a number. */
    private static final Pattern TOKEN = Pattern.compile("\"(?:[^\"\\\\]++|\\\\.)*+\"|(-?[0-9][0-9.eE+-]{0,99})");
    /** Jackson reads no number with more digits, and writing out a huge exponent would exhaust the memory. */
    private static final int EXPONENT_MAX = 1000;

    interface Decoder {
        Object decode(byte[] json) throws IOException;
    }

    private WholeNumbers() {}

    /** Uses the lenient decoder only if the strict one accepts the JSON once its whole numbers are integers. */
    static Object decode(byte[] json, Decoder strict, Decoder lenient) throws IOException {
        try {
            return strict.decode(json);
        } catch (IOException e) {
            byte[] rewritten = withIntegers(json);
            if (Arrays.equals(rewritten, json)) {
                throw e;
            }
            strict.decode(rewritten);
            // Decode the original, in which a decimal such as 5.00 still has its scale.
            return lenient.decode(json);
        }
    }

    private static byte[] withIntegers(byte[] json) {
        String text = new String(json, StandardCharsets.ISO_8859_1);
        StringBuilder rewritten = new StringBuilder();
        int copied = 0;
        Matcher tokens = TOKEN.matcher(text);
        while (tokens.find()) {
            if (tokens.group(1) != null) {
                rewritten.append(text, copied, tokens.start()).append(asInteger(tokens.group(1)));
                copied = tokens.end();
            }
        }
        return rewritten.append(text, copied, text.length()).toString().getBytes(StandardCharsets.ISO_8859_1);
    }

    /** Jackson converts to a long through a double, so that must hold the number. A larger one fits only a BigInteger. */
    private static String asInteger(String number) {
        try {
            BigDecimal written = new BigDecimal(number);
            double parsed = Double.parseDouble(number);
            boolean exceedsLong = Math.abs(parsed) > 0x1p63 && written.scale() > -EXPONENT_MAX;
            return exceedsLong || written.compareTo(new BigDecimal(parsed)) == 0
                    ? written.toBigIntegerExact().toString()
                    : number;
        } catch (ArithmeticException | NumberFormatException notWhole) {
            return number;
        }
    }
}
