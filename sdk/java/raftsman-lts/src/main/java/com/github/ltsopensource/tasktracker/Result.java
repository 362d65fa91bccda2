package com.github.ltsopensource.tasktracker;

import com.github.ltsopensource.core.domain.Action;

/** The return value of a runner: an action and an optional message. */
public class Result {
    private Action action;
    private String msg;

    public Result() {}

    public Result(Action action, String msg) {
        this.action = action;
        this.msg = msg;
    }

    public Result(Action action) {
        this(action, null);
    }

    public Action getAction() {
        return action;
    }

    public void setAction(Action action) {
        this.action = action;
    }

    public String getMsg() {
        return msg;
    }

    public void setMsg(String msg) {
        this.msg = msg;
    }
}
