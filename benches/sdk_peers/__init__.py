"""The comparison of each SDK with the library that its language's users would otherwise choose."""
