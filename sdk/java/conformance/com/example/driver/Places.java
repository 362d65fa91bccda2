package com.example.driver;

/** The methods in which the cases about error origins fail. The SDK does not count its own package as an application. */
public final class Places {
    private Places() {}

    public static void failAt(String place, String message) {
        switch (place) {
            case "parse":
                parseOrder(message);
                break;
            case "charge":
                chargeOrder(message);
                break;
            case "ship":
                shipOrder(message);
                break;
            case "library":
                libraryCall();
                break;
            default:
                throw new IllegalArgumentException("unknown place: " + place);
        }
    }

    private static void parseOrder(String message) {
        throw new IllegalStateException(message);
    }

    private static void chargeOrder(String message) {
        throw new IllegalStateException(message);
    }

    private static void shipOrder(String message) {
        throw new IllegalStateException(message);
    }

    private static int libraryCall() {
        return Integer.parseInt("x");
    }
}
