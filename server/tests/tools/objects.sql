-- Every kind of object, with a few rows. The roles `keeper` and `visitor` must exist.
CREATE SCHEMA "Sky" AUTHORIZATION keeper;
CREATE EXTENSION citext;
CREATE EXTENSION pg_trgm;
CREATE EXTENSION "uuid-ossp";
CREATE TYPE phase AS ENUM ('new', 'half', 'it''s full');
CREATE TYPE "Sky".size AS ENUM ('small', 'large');
CREATE DOMAIN positive AS numeric(8, 2) DEFAULT 1 NOT NULL CHECK (VALUE > 0);
CREATE DOMAIN "Sky".modest AS positive CONSTRAINT below CHECK (VALUE < 1000);
CREATE SEQUENCE tickets AS integer START 100 INCREMENT 5 MAXVALUE 9000 CYCLE;
CREATE FUNCTION twice(n integer, plus integer DEFAULT 0) RETURNS integer LANGUAGE sql IMMUTABLE STRICT
    AS 'SELECT 2 * n + plus';
CREATE TABLE planets (
    id serial PRIMARY KEY,
    gone integer,
    name varchar(20) NOT NULL UNIQUE,
    kind text DEFAULT 'rock' CHECK (kind IN ('rock', 'gas')),
    mass positive,
    rings integer DEFAULT -1 CHECK (rings >= -1 AND rings < 100),
    edges integer GENERATED ALWAYS AS (rings * 2) STORED,
    is_seen boolean NOT NULL DEFAULT FALSE,
    phase phase DEFAULT 'new',
    tags text[] DEFAULT '{}',
    facts jsonb DEFAULT '{}'::jsonb,
    found timestamptz(3) DEFAULT CURRENT_TIMESTAMP
);
ALTER TABLE planets DROP COLUMN gone;
CREATE INDEX planets_lower ON planets (lower(name), (rings + 1) DESC);
CREATE UNIQUE INDEX planets_seen ON planets (rings DESC NULLS LAST) INCLUDE (mass) WHERE is_seen;
CREATE INDEX planets_like ON planets (name varchar_pattern_ops);
CREATE INDEX planets_hash ON planets USING hash (kind);
CREATE INDEX planets_facts ON planets USING gin (facts jsonb_path_ops, kind gin_trgm_ops);
ALTER TABLE planets ADD COLUMN "Order" char(3) DEFAULT 'a' UNIQUE DEFERRABLE;
CREATE TABLE "Sky".moons (
    id bigint GENERATED ALWAYS AS IDENTITY (START WITH 10),
    planet integer REFERENCES planets MATCH FULL ON DELETE CASCADE ON UPDATE RESTRICT DEFERRABLE INITIALLY DEFERRED,
    name citext,
    sizes "Sky".size[],
    mass "Sky".modest,
    ticket integer DEFAULT nextval('tickets'),
    craters integer DEFAULT twice(2),
    CONSTRAINT moon_key PRIMARY KEY (planet, id)
);
CREATE UNLOGGED TABLE samples (
    id uuid DEFAULT uuid_generate_v4(), a smallint, b real, c double precision, d bytea, e date, f time, g interval,
    h json, i inet, j tsvector, k text
);
CREATE VIEW seen AS SELECT id, name, mass FROM planets WHERE is_seen AND phase <> 'half'::phase;
CREATE VIEW "Sky".pairs (planet, moon) AS SELECT s.name, m.name FROM seen s JOIN "Sky".moons m ON m.planet = s.id;
CREATE VIEW all_samples AS SELECT * FROM samples;
CREATE VIEW by_key AS SELECT p.id, p.name, count(*) FROM planets p GROUP BY p.id;
ALTER TABLE samples ADD COLUMN later integer;
CREATE FUNCTION heavy(least_mass numeric) RETURNS SETOF planets LANGUAGE sql STABLE
    AS 'SELECT * FROM public.planets WHERE mass > least_mass';
CREATE FUNCTION "Sky".phases(VARIADIC ids integer[]) RETURNS TABLE (id integer, seen_as phase) LANGUAGE sql
    SECURITY DEFINER SET search_path = public AS 'SELECT id, phase FROM planets WHERE id = ANY (ids)';
CREATE PROCEDURE forget(INOUT n integer) LANGUAGE plpgsql AS $$BEGIN DELETE FROM samples WHERE a = n; END$$;
CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.k := NEW.k || TG_ARGV[0]; RETURN NEW; END$$;
CREATE TRIGGER marks BEFORE INSERT OR UPDATE OF a, b ON samples FOR EACH ROW WHEN (NEW.a > 0)
    EXECUTE FUNCTION mark('!');
CREATE TRIGGER rests AFTER DELETE ON samples REFERENCING OLD TABLE AS gone EXECUTE FUNCTION mark();
ALTER TABLE samples DISABLE TRIGGER rests;
INSERT INTO planets (name, mass, rings, is_seen, phase, tags, facts, found, "Order") VALUES
    ('Mars', 0.11, 0, true, 'it''s full', '{red,"a b",NULL}', '{"a": [1, 2]}', '2020-01-02 03:04:05.678+00', 'iv'),
    ('Saturn', 95.16, 7, false, NULL, NULL, NULL, NULL, 'vi');
INSERT INTO "Sky".moons (planet, name, sizes) VALUES (1, 'Phobos', '{small}'), (2, 'Titan', '{large,small}');
INSERT INTO samples VALUES ('00000000-0000-4000-8000-000000000001', 1, 0.1, 1e-300, '\x00ff5c', '1999-12-31', '23:59',
    '1 year -2 days', '{"a":  1}', '10.0.0.1/8', 'a:1 b:2', E'tab\t line\n \\. ä', 3);
ALTER TABLE samples ADD CONSTRAINT large CHECK (a > 5) NOT VALID;
ALTER TABLE samples ADD FOREIGN KEY (later) REFERENCES planets ON DELETE SET NULL NOT VALID;
CREATE MATERIALIZED VIEW totals AS SELECT kind, count(*) AS n FROM planets GROUP BY kind;
CREATE UNIQUE INDEX ON totals (kind);
CREATE MATERIALIZED VIEW grand_total AS SELECT sum(n) FROM totals;
CREATE MATERIALIZED VIEW unfilled AS SELECT 1 AS one WITH NO DATA;
COMMENT ON SCHEMA "Sky" IS 'a schema';
COMMENT ON TABLE planets IS 'it''s a table';
COMMENT ON COLUMN planets."Order" IS 'a column';
COMMENT ON VIEW seen IS 'a view';
COMMENT ON INDEX planets_lower IS 'an index';
COMMENT ON CONSTRAINT moon_key ON "Sky".moons IS 'a constraint';
COMMENT ON SEQUENCE tickets IS 'a sequence';
COMMENT ON TYPE phase IS 'an enum';
COMMENT ON DOMAIN positive IS 'a domain';
COMMENT ON FUNCTION twice IS 'a function';
COMMENT ON TRIGGER marks ON samples IS 'a trigger';
ALTER TABLE "Sky".moons OWNER TO keeper;
GRANT USAGE ON SCHEMA "Sky" TO visitor;
GRANT SELECT, INSERT ON "Sky".moons TO visitor;
GRANT SELECT ON seen TO PUBLIC;
GRANT USAGE ON SEQUENCE tickets TO visitor;
REVOKE EXECUTE ON FUNCTION heavy FROM PUBLIC;
