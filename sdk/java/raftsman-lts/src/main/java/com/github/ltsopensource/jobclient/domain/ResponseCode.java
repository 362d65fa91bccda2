package com.github.ltsopensource.jobclient.domain;

/** The codes that explain why a submit was not applied immediately. */
public class ResponseCode {
    /** No JobTracker was reachable or able to accept the request. */
    public static final String JOB_TRACKER_NOT_FOUND = "11";
    /** The jobs were saved on disk and will be submitted later. */
    public static final String SUBMIT_FAILED_AND_SAVE_FOR_LATER = "12";
    /** A field is invalid. */
    public static final String REQUEST_FILED_CHECK_ERROR = "13";
    /** Never returned by Raftsman. */
    public static final String SUBMIT_TOO_BUSY_AND_SAVE_FOR_LATER = "14";
    /** Any other error. */
    public static final String SYSTEM_ERROR = "15";
}
