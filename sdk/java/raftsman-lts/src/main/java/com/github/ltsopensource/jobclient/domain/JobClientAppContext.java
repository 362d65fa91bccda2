package com.github.ltsopensource.jobclient.domain;

import com.github.ltsopensource.core.AppContext;

/** Exists only for LTS's type signatures. */
public class JobClientAppContext extends AppContext {}
