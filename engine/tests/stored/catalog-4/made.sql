-- `orrery sql` of the first revision with policies ran this on a copy of ../format-1 to make the file `data`. Never make that file again.
CREATE ROLE reader;
CREATE TABLE memos (id int PRIMARY KEY, author text);
INSERT INTO memos VALUES (1, 'reader'), (2, 'other'), (3, 'reader');
GRANT ALL ON memos TO reader;
ALTER TABLE memos ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY own ON memos TO reader USING (author = current_user) WITH CHECK (id < 10);
CREATE POLICY early ON memos AS RESTRICTIVE FOR SELECT USING (id < 3);
COMMENT ON POLICY own ON memos IS 'by the author';
