CREATE TABLE raftsman_outbox (
    seq           bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    id            uuid NOT NULL DEFAULT gen_random_uuid(),
    job           text NOT NULL,
    created_at    timestamptz NOT NULL DEFAULT clock_timestamp(),
    error         text,
    delayed_group text
) WITH (
    -- Truncating the empty pages would block inserts.
    vacuum_truncate = false,
    -- A row is deleted too soon for compression to pay off.
    toast_tuple_target = 8160
);

CREATE TABLE raftsman_outbox_claim (
    id         smallint PRIMARY KEY DEFAULT 1 CHECK (id = 1),
    cluster_id text NOT NULL
);
