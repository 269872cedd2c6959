-- `orrery sql` ran this on a copy of ../format-1 to make the file `data`. Never make that file again.
CREATE SCHEMA s;
CREATE EXTENSION pg_trgm;
CREATE TYPE s.mood AS ENUM ('sad', 'ok');
CREATE DOMAIN s.amount AS numeric(5, 1) CHECK (VALUE > 0);
CREATE TABLE s.typed (m s.mood, a s.amount, r real, d date, t time, ts timestamp, tz timestamptz, i interval, u uuid, b bytea,
    j jsonb, ns int[], ip inet, v tsvector, PRIMARY KEY (m, a, r, d, t, ts, tz, i, u, b, j, ns, ip, v));
INSERT INTO s.typed VALUES ('ok', 1.25, 0.5, '2024-02-29', '1:02', 'infinity', '-infinity', '1 hour',
    'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', 'a', '[1.0]', '{1}', '10.0.0.1', 'w:1');
CREATE TABLE s.t (id serial PRIMARY KEY, up int REFERENCES s.t INITIALLY DEFERRED, name text,
    size int GENERATED ALWAYS AS (length(name)) STORED);
CREATE UNIQUE INDEX ON s.t (lower(name)) WHERE size > 1;
CREATE INDEX ON s.t USING gin (name gin_trgm_ops);
CREATE FUNCTION s.mark() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.name := NEW.name || '!'; RETURN NEW; END $$;
CREATE TRIGGER mark BEFORE INSERT ON s.t FOR EACH ROW WHEN (NEW.name <> '') EXECUTE FUNCTION s.mark();
INSERT INTO s.t (name) VALUES ('a');
CREATE VIEW s.v AS SELECT 0.1 + 0.2 AS n;
CREATE MATERIALIZED VIEW s.m AS TABLE s.v;
CREATE ROLE reader;
GRANT SELECT ON s.m TO reader;
COMMENT ON TABLE s.t IS 'kept';
