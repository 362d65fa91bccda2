CREATE TABLE raftsman_outbox (
    seq           BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY,
    id            BINARY(16) NOT NULL DEFAULT (RANDOM_BYTES(16)),
    job           LONGTEXT NOT NULL,
    created_at    DATETIME(3) NOT NULL DEFAULT (UTC_TIMESTAMP(3)),
    error         TEXT,
    delayed_group BLOB
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4;

CREATE TABLE raftsman_outbox_claim (
    id         TINYINT NOT NULL DEFAULT 1 PRIMARY KEY CHECK (id = 1),
    cluster_id VARCHAR(64) NOT NULL
) ENGINE = InnoDB DEFAULT CHARSET = utf8mb4;
