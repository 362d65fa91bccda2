package io.github.raftsman.jackson;

/** What a codec does with an empty string in a number or a boolean. */
enum EmptyStrings {
    /** It is always an error. */
    REJECTED,
    /** It is an error only where it would become 0. Elsewhere it becomes null or false. */
    REJECTED_AS_ZERO
}
