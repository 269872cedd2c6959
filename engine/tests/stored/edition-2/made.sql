-- `orrery sql` of the revision that added this file ran it on a copy of ../format-1 to make the file `data`. Never make that file again.
SET dialect = postgresql;
CREATE TABLE pumps (flow float8 CHECK (1 / flow > 0), tower float8 DEFAULT 2 ^ 3 ^ 2, label varchar, code bpchar PRIMARY KEY);
INSERT INTO pumps (flow, label, code) VALUES (1, 'a ', 'a  ');
CREATE VIEW answers AS SELECT 2 ^ 3 ^ 2 AS tower, label = code AS same FROM pumps;
CREATE FUNCTION answer() RETURNS float8 LANGUAGE sql AS 'SELECT 2 ^ 3 ^ 2';
