-- Tables that refuse what a former holder of a Holdfast lock writes.  For PostgreSQL 11 and later; docs/fencing.md is
-- the manual.
--
--     psql -f fencing.sql                                      installs it, or a newer version of it
--     SELECT holdfast.fence('report', 'reports/nightly');      this table is written under this lock only
--     DROP SCHEMA holdfast CASCADE;                            removes it from all tables
--
-- The client says which token it has for a lock by the setting holdfast.setting_of(LOCK); `holdfast run --pgoptions`
-- does so for every program that connects by libpq.
--
-- The highest token of a lock is the value of a sequence with the lock's name.  Whatever the isolation level, every
-- transaction sees that at once, and no rollback takes it back.  So the first write of a new holder shuts out all
-- holders before it:
--
--   * what they begin to write later, by a trigger before each statement;
--   * what they wrote before and did not commit, by a trigger that is deferred until they commit.  From this check to
--     the end of the commit they share an advisory lock, for which a new holder waits.  So it waits for the server,
--     and not for a client that may be frozen, but for one that has said TRUNCATE or SET CONSTRAINTS ... IMMEDIATE.

CREATE SCHEMA IF NOT EXISTS holdfast;

-- A lock's full name.  That of a directory, with all locks in it, may end in a slash.
CREATE OR REPLACE FUNCTION holdfast.name_of(lock text) RETURNS text
LANGUAGE sql IMMUTABLE STRICT AS $$
    SELECT regexp_replace(lock, '/$', '/.holdfast')
$$;

-- The name of the setting that has the token for a lock.  tools/cli/run/pgoptions.c makes the same names.
CREATE OR REPLACE FUNCTION holdfast.setting_of(lock text) RETURNS text
LANGUAGE sql STABLE STRICT AS $$
    SELECT 'holdfast.token_' || string_agg(
        CASE WHEN byte BETWEEN 97 AND 122 OR byte BETWEEN 48 AND 57 OR byte = 95 THEN chr(byte)
             ELSE '$' || lpad(to_hex(byte), 2, '0') END, '' ORDER BY i)
    FROM convert_to(holdfast.name_of(lock), 'UTF8') AS name, generate_series(0, length(name) - 1) AS i,
         get_byte(name, i) AS byte
$$;

-- The settings that can have a token for it: its own, and those of the directories above it.  Whoever has locked one of
-- them has all locks in it, and a later grant has a higher token, whichever lock it is for.
CREATE OR REPLACE FUNCTION holdfast.settings_of(lock text) RETURNS text[]
LANGUAGE sql STABLE STRICT AS $$
    SELECT array_agg(holdfast.setting_of(name)) FROM (
        SELECT holdfast.name_of(lock) AS name
        UNION SELECT holdfast.name_of(array_to_string(parts[:n], '/') || '/')
        FROM string_to_array(lock, '/') AS parts, generate_series(1, array_length(parts, 1) - 1) AS n
    ) AS names
$$;

-- The sequence that has the highest token.  Identifiers have at most 63 bytes.
CREATE OR REPLACE FUNCTION holdfast.sequence_of(lock text) RETURNS text
LANGUAGE sql STABLE STRICT AS $$
    SELECT format('holdfast.%I', CASE WHEN octet_length(name) > 63 THEN md5(name) ELSE name END)
    FROM holdfast.name_of(lock) AS name
$$;

-- "hold" and the sequence: the key of the advisory lock.
CREATE OR REPLACE FUNCTION holdfast.key_of(sequence regclass) RETURNS bigint
LANGUAGE sql IMMUTABLE STRICT AS $$
    SELECT (x'686f6c64'::bigint << 32) + sequence::oid::bigint
$$;

-- Compare a token with the highest one, which it may become.  A lock that protects no table has no sequence, nor has that
-- of a table that was restored alone.
CREATE OR REPLACE FUNCTION holdfast.compare(lock text, sequence regclass, token bigint) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    highest bigint := coalesce(pg_sequence_last_value(sequence), 0);
BEGIN
    IF sequence IS NULL THEN
        RAISE EXCEPTION undefined_object USING
            MESSAGE = format('this database does not know the highest token of the lock "%s"', lock),
            HINT = format('Name the table that it protects, also if that was restored: SELECT holdfast.fence(''...'', %L)',
                          lock);
    END IF;
    IF token > highest THEN
        BEGIN
            PERFORM pg_advisory_xact_lock(holdfast.key_of(sequence));
            highest := coalesce(pg_sequence_last_value(sequence), 0);
            IF token > highest THEN
                highest := setval(sequence, token);
            END IF;
            -- An error ends the advisory lock here and not with the transaction.  The sequence keeps its value.
            RAISE EXCEPTION SQLSTATE 'LK000';
        EXCEPTION WHEN SQLSTATE 'LK000' THEN
            NULL;
        END;
    END IF;
    IF token < highest THEN
        RAISE EXCEPTION SQLSTATE 'LK001' USING
            MESSAGE = format('the lock "%s" has had another holder since', lock),
            DETAIL = format('This connection has the token %s; a holder with the token %s came after it.', token, highest),
            HINT = 'This program has lost its lock and should end. What it did not commit is undone.';
    END IF;
END
$$;

-- The triggers of a table.  Their arguments: the lock, its sequence, whether a connection needs a token, and the settings
-- that can have one.  They run with the rights of their owner, so whoever writes to the table needs none for this schema.
--
-- Nearly always the token is the highest one already.  That is seen here, without a call: what is called would be planned
-- anew in each transaction.
CREATE OR REPLACE FUNCTION holdfast.on_write() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    sequence CONSTANT regclass := to_regclass(TG_ARGV[1]);
    token bigint;
BEGIN
    FOR i IN 3 .. TG_NARGS - 1 LOOP
        token := greatest(token, nullif(current_setting(TG_ARGV[i], true), '')::bigint);
    END LOOP;
    IF token IS NULL AND NOT TG_ARGV[2]::boolean THEN
        RETURN NULL;
    ELSIF token IS NULL THEN
        RAISE EXCEPTION SQLSTATE 'LK002' USING
            MESSAGE = format('"%s" is written under the lock "%s" only, and this connection has no token for it',
                             TG_TABLE_NAME, TG_ARGV[0]),
            HINT = 'Start the program by "holdfast run --pgoptions PATH -- PROGRAM"; PATH is that lock. If it was, its '
                   'driver has not passed on PGOPTIONS: docs/fencing.md says how to.',
            SCHEMA = TG_TABLE_SCHEMA, TABLE = TG_TABLE_NAME;
    END IF;
    IF token IS DISTINCT FROM pg_sequence_last_value(sequence) THEN
        PERFORM holdfast.compare(TG_ARGV[0], sequence, token);
    END IF;
    -- Deferred until the commit; or a TRUNCATE, without a row that could be.  Until the transaction has ended no token
    -- becomes higher.  To make a new one known, nobody may share the advisory lock: so that comes first.
    IF TG_LEVEL = 'ROW' OR TG_OP = 'TRUNCATE' THEN
        PERFORM pg_advisory_xact_lock_shared(holdfast.key_of(sequence));
        IF token IS DISTINCT FROM pg_sequence_last_value(sequence) THEN
            PERFORM holdfast.compare(TG_ARGV[0], sequence, token);
        END IF;
    END IF;
    RETURN NULL;
END
$$;

-- Make the sequence of a lock.  Who may use this schema may read it: pg_dump fails where it can't.
CREATE OR REPLACE FUNCTION holdfast.remember(lock text) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET client_min_messages = warning AS $$
BEGIN
    EXECUTE format('CREATE SEQUENCE IF NOT EXISTS %s', holdfast.sequence_of(lock));
    EXECUTE format('COMMENT ON SEQUENCE %s IS %L', holdfast.sequence_of(lock), 'highest token of the lock ' || lock);
    EXECUTE format('GRANT SELECT ON SEQUENCE %s TO PUBLIC', holdfast.sequence_of(lock));
END
$$;

-- ---- For the owner of a table -------------------------------------------------------------------------------------

-- Whoever writes to the table must hold the lock, or have held it last.
--
-- lock:         as `holdfast ls` shows it; 'deploy/' for `holdfast run --tree /locks/deploy`
-- needs_token:  false: connections without a token may write as before
CREATE OR REPLACE FUNCTION holdfast.fence(relation regclass, lock text, needs_token boolean DEFAULT true) RETURNS void
LANGUAGE plpgsql AS $$
DECLARE
    written CONSTANT text := regexp_replace(holdfast.setting_of(lock), 'token', 'written');
    arguments CONSTANT text := format('%L, %L, %L, ', lock, holdfast.sequence_of(lock), needs_token IS NOT FALSE)
        || (SELECT string_agg(quote_literal(setting), ', ') FROM unnest(holdfast.settings_of(lock)) AS setting);
BEGIN
    IF (lock ~ '^/|//|^$') IS NOT FALSE THEN
        RAISE EXCEPTION 'no lock has the name "%"', lock USING
            ERRCODE = 'invalid_parameter_value',
            HINT = 'Name it as "holdfast ls" does: reports/nightly for /locks/reports/nightly.';
    END IF;
    PERFORM holdfast.remember(lock);
    PERFORM holdfast.unfence(relation);
    EXECUTE format('CREATE TRIGGER holdfast_write BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON %s '
                   'FOR EACH STATEMENT EXECUTE FUNCTION holdfast.on_write(%s)', relation, arguments);
    -- Of all rows of a transaction, the first one is enough.  Its condition notes that, until a rollback takes both
    -- back.  A trigger for rows goes for all partitions, too, also when they are written to by their own names.
    EXECUTE format('CREATE CONSTRAINT TRIGGER holdfast_commit AFTER INSERT OR UPDATE OR DELETE ON %s '
                   'DEFERRABLE INITIALLY DEFERRED FOR EACH ROW WHEN (CASE '
                   'WHEN current_setting(%L, true) IS NOT DISTINCT FROM %L THEN false '
                   'ELSE set_config(%2$L, %3$L, true) IS NOT NULL END) '
                   'EXECUTE FUNCTION holdfast.on_write(%4$s)', relation, written, needs_token IS NOT FALSE, arguments);
END
$$;

-- Everybody may write again.
CREATE OR REPLACE FUNCTION holdfast.unfence(relation regclass) RETURNS void
LANGUAGE plpgsql SET client_min_messages = warning AS $$
BEGIN
    EXECUTE format('DROP TRIGGER IF EXISTS holdfast_write ON %s', relation);
    EXECUTE format('DROP TRIGGER IF EXISTS holdfast_commit ON %s', relation);
END
$$;

-- ---- For programs, which need USAGE of this schema ----------------------------------------------------------------

-- Tell the token of a lock that `holdfast run --pgoptions` did not take.
--
-- transaction: it is for this transaction alone, as behind a pooler that shares connections
CREATE OR REPLACE FUNCTION holdfast.set_token(lock text, token bigint, transaction boolean DEFAULT false) RETURNS void
LANGUAGE sql AS $$
    SELECT set_config(holdfast.setting_of(lock), token::text, transaction)
$$;

-- Shut out all former holders now, before the first write: what is read from now on, none of them changes any more.
-- Fails as a write would.  Return: this connection's token.
--
-- A transaction above READ COMMITTED goes on reading what there was when it said this.
CREATE OR REPLACE FUNCTION holdfast.enter(lock text) RETURNS bigint
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    token CONSTANT bigint := (SELECT max(nullif(current_setting(setting, true), '')::bigint)
                              FROM unnest(holdfast.settings_of(lock)) AS setting);
BEGIN
    IF token IS NULL THEN
        RAISE EXCEPTION SQLSTATE 'LK002' USING
            MESSAGE = format('this connection has no token for the lock "%s"', lock),
            HINT = 'Start the program by "holdfast run --pgoptions PATH -- PROGRAM"; PATH is that lock. If it was, its '
                   'driver has not passed on PGOPTIONS: docs/fencing.md says how to.';
    END IF;
    PERFORM holdfast.compare(lock, to_regclass(holdfast.sequence_of(lock)), token);
    RETURN token;
END
$$;
