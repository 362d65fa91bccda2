package com.github.ltsopensource.tasktracker.domain;

import com.github.ltsopensource.core.AppContext;

/** Exists only for LTS's type signatures. */
public class TaskTrackerAppContext extends AppContext {}
