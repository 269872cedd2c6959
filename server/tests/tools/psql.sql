-- The commands whose output is the same in psql 15 to 18.
\d
\di
\dn+
\dp
\dd
\dT+ *.(phase|size)
\df *.(twice|heavy|phases|forget|mark)
\sf heavy(numeric)
\pset tuples_only off
\d "Sky".*
\d samples
\d totals
\d planets_(seen|id_seq)
