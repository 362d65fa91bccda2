package raftsman_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"testing"

	raftsman "github.com/raftsman/raftsman/sdk/go"
)

func insertJob(ctx context.Context, tx any, row string) error {
	_, err := tx.(*sql.Tx).ExecContext(ctx, "INSERT INTO raftsman_outbox (job) VALUES ($1)", row)
	return err
}

func shipOnCommit(ctx context.Context, client *raftsman.Client, tx *sql.Tx, order Order) error {
	_, err := ship.Submit(ctx, client, order, raftsman.InTransaction(tx))
	return err
}

func TestShipOnCommit(t *testing.T) {
	recorder, tx := &raftsman.Recorder{}, &sql.Tx{}
	client, _ := raftsman.NewClient(raftsman.Config{Recorder: recorder})
	if err := shipOnCommit(t.Context(), client, tx, Order{ID: 7}); err != nil || recorder.Jobs()[0].Transaction != tx {
		t.Fatal(err)
	}
}

func TestShipOnCommitInsertsThroughDatabaseSQL(t *testing.T) {
	connection := &fakeConnection{}
	database := sql.OpenDB(connection)
	defer database.Close()
	tx := must(database.Begin())
	check(shipOnCommit(t.Context(), offlineClient(t, raftsman.Config{Outbox: insertJob}), tx, Order{ID: 7}))
	check(tx.Commit())
	contains(t, connection.arguments, `"payload":{"id":7}`)
}

// fakeConnection is a database driver that collects the arguments of its statements.
type fakeConnection struct {
	driver.Connector
	driver.Conn
	driver.Tx
	arguments []driver.NamedValue
}

func (c *fakeConnection) Connect(context.Context) (driver.Conn, error) { return c, nil }
func (c *fakeConnection) Begin() (driver.Tx, error)                    { return c, nil }
func (c *fakeConnection) Commit() error                                { return nil }
func (c *fakeConnection) Close() error                                 { return nil }

func (c *fakeConnection) ExecContext(_ context.Context, _ string, arguments []driver.NamedValue) (driver.Result, error) {
	c.arguments = append(c.arguments, arguments...)
	return driver.RowsAffected(1), nil
}
