package com.github.ltsopensource.core;

/** Exists only for LTS's type signatures. The state that LTS keeps here is internal to Raftsman. */
public abstract class AppContext {}
