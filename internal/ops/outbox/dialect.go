package outbox

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// A dialect fills in the placeholders of statements, such as {table}, for one table and database.
type dialect struct {
	*strings.Replacer

	// isolation overrides the database's default. At a stricter level than READ COMMITTED, concurrent relays would
	// abort each other's transactions, and those of the application.
	isolation sql.IsolationLevel
}

// A tableName is a validated name. Its schema is empty for the connection's default schema.
type tableName struct{ schema, table string }

var tableNameSyntax = lazyregexp.New(`^(?:([a-z_][a-z0-9_]{0,62})\.)?([a-z_][a-z0-9_]{0,49})$`)

func parseTableName(name string) (tableName, error) {
	match := tableNameSyntax().FindStringSubmatch(name)
	if match == nil {
		return tableName{}, fmt.Errorf("the table name is %q, want TABLE or SCHEMA.TABLE in lower-case letters, digits "+
			"and underscores, with up to 50 characters in TABLE", name)
	}
	return tableName{match[1], match[2]}, nil
}

// qualify puts the table's schema before an identifier.
func (n tableName) qualify(identifier string) string {
	if n.schema == "" {
		return identifier
	}
	return quote(n.schema) + "." + identifier
}

// quote permits names that are keywords, such as "order".
func quote(identifier string) string { return `"` + identifier + `"` }

func dialectOf(ctx context.Context, db *sql.DB, name tableName) (dialect, error) {
	var version string
	err := db.QueryRowContext(ctx, "SELECT version()").Scan(&version)
	switch {
	case strings.HasPrefix(version, "PostgreSQL"):
		return postgres(name), nil
	case err == nil:
		return dialect{}, fmt.Errorf("the database has the version %q, want PostgreSQL or SQLite", version)
	}
	if other := db.QueryRowContext(ctx, "SELECT sqlite_version()").Scan(&version); other != nil {
		return dialect{}, fmt.Errorf("identify the database as PostgreSQL (%w) or SQLite (%w)", err, other)
	}
	return sqlite(name), nil
}

// In CREATE INDEX, PostgreSQL needs the schema before the table, and SQLite needs it before the index.

func postgres(n tableName) dialect {
	table := n.qualify(quote(n.table))
	return dialect{isolation: sql.LevelReadCommitted, Replacer: strings.NewReplacer(
		"{table}", table, "{index}", n.table, "{indexed}", table,
		"{serial}", "BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY", "{lock}", "FOR UPDATE SKIP LOCKED",
		"{now}", "CAST(EXTRACT(EPOCH FROM statement_timestamp()) * 1000 AS BIGINT)",
	)}
}

func sqlite(n tableName) dialect {
	return dialect{Replacer: strings.NewReplacer(
		"{table}", n.qualify(quote(n.table)), "{index}", n.qualify(n.table), "{indexed}", quote(n.table),
		"{serial}", "INTEGER PRIMARY KEY AUTOINCREMENT", "{lock}", "",
		"{now}", "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)",
	)}
}
