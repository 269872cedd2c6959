-- `orrery sql` of revision 24167e0 ran this on a copy of ../format-1 to make the file `data`. Never make that file again.
CREATE DOMAIN amount AS int CONSTRAINT small CHECK (VALUE < 100);
CREATE TABLE debts (id int PRIMARY KEY, owed amount);
INSERT INTO debts VALUES (1, -5), (2, 7);
ALTER DOMAIN amount ADD CONSTRAINT positive CHECK (VALUE > 0) NOT VALID;
