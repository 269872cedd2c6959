-- Queries that applications send all day. A name can be followed by parameters, as a JSON array, one for each %s.
-- {list} stands for 5,000 numbers, and {pairs} for 500 pairs of a customer and a time.

-- row by key [4321]
SELECT * FROM orders WHERE id = %s;

-- row by a computed value ["/O/C4CA4238A0B923820DCC509A6F75849B"]
SELECT * FROM orders WHERE url = lower(%s);

-- row by an index on an expression ["USER77@example.org"]
SELECT * FROM customers WHERE lower(mail) = lower(%s);

-- newest row by a subquery
SELECT * FROM orders WHERE id = (SELECT max(id) FROM orders);

-- rows by a subquery
SELECT id, total FROM orders WHERE customer = (SELECT id FROM customers WHERE lower(mail) = 'user77@example.org') ORDER BY id;

-- first page
SELECT * FROM orders ORDER BY placed DESC, id DESC LIMIT 20;

-- page by an offset
SELECT * FROM orders ORDER BY placed, id LIMIT 20 OFFSET 2000;

-- next page by a key
SELECT * FROM orders WHERE id > 25000 ORDER BY id LIMIT 20;

-- next page by a time
SELECT * FROM orders WHERE placed > '2024-01-08' ORDER BY placed, id LIMIT 20;

-- next page by a row value
SELECT * FROM orders WHERE (placed, id) > ('2024-01-08 12:00', 32401) ORDER BY placed, id LIMIT 20;

-- previous page of a customer
SELECT * FROM orders WHERE customer = 77 AND (placed, id) < ('2024-03-01', 1) ORDER BY placed DESC, id DESC LIMIT 5;

-- newest rows of a status
SELECT * FROM orders WHERE status = 'open' ORDER BY placed DESC, id DESC LIMIT 20;

-- page of a join
SELECT o.id, c.name FROM orders o JOIN customers c ON c.id = o.customer ORDER BY o.placed DESC, o.id DESC LIMIT 20;

-- prefix
SELECT id FROM orders WHERE url LIKE '/o/abc%' ORDER BY id;

-- prefix as a parameter ["/o/abc%"]
SELECT id, total FROM orders WHERE url LIKE %s ORDER BY id;

-- completion of a name ["name 77%"]
SELECT name FROM customers WHERE name LIKE %s ORDER BY name LIMIT 10;

-- part of a text as a parameter ["%abcde%"]
SELECT id, total FROM orders WHERE url LIKE %s ORDER BY id;

-- OR over two indexes
SELECT * FROM orders WHERE customer = 77 OR url = '/o/c4ca4238a0b923820dcc509a6f75849b' ORDER BY id;

-- OR of ranges
SELECT count(*), sum(total) FROM orders WHERE id < 100 OR placed BETWEEN '2024-01-05' AND '2024-01-05 01:00';

-- IN of pairs
SELECT count(*) FROM orders WHERE (customer, placed) IN ({pairs});

-- long list of keys
SELECT count(*), sum(total) FROM orders WHERE id IN ({list});

-- long list without an index
SELECT count(*) FROM orders WHERE coupon IN ({list});

-- long array of keys
SELECT count(*), sum(total) FROM orders WHERE id = ANY ('{{list}}'::int[]);

-- join by a computed value ["/O/C4CA4238A0B923820DCC509A6F75849B"]
SELECT o.id, c.name FROM orders o JOIN customers c ON c.id = o.customer WHERE o.url = lower(%s);

-- join with the last hour
SELECT c.country, count(*) FROM orders o JOIN customers c ON c.id = o.customer
WHERE o.placed > (SELECT max(placed) FROM orders) - interval '1 hour' GROUP BY 1 ORDER BY 1;

-- customers with their counts
SELECT c.id, count(o.id) FROM customers c LEFT JOIN orders o ON o.customer = c.id WHERE c.id <= 50 GROUP BY c.id ORDER BY 1;

-- last order of each customer
SELECT c.id, o.placed FROM customers c,
LATERAL (SELECT placed FROM orders WHERE customer = c.id ORDER BY placed DESC LIMIT 1) o WHERE c.country = 7 ORDER BY 1;

-- count in a subquery
SELECT id, (SELECT count(*) FROM orders WHERE customer = c.id) FROM customers c ORDER BY id LIMIT 100;

-- EXISTS under OR
SELECT count(*) FROM customers c WHERE country = 1 OR EXISTS (SELECT 1 FROM orders WHERE coupon = c.id);

-- NOT EXISTS with arithmetic
SELECT count(*) FROM customers c WHERE NOT EXISTS (SELECT 1 FROM orders WHERE coupon = c.id AND total * 2 > 100);

-- NOT IN
SELECT count(*) FROM customers WHERE id NOT IN (SELECT referrer FROM customers WHERE referrer IS NOT NULL);

-- ranks of one partition
SELECT * FROM (SELECT customer, id, rank() OVER (PARTITION BY customer ORDER BY total DESC) FROM orders) x
WHERE customer = 77 ORDER BY id;

-- one group of a view
SELECT * FROM (SELECT customer, sum(total) FROM orders GROUP BY customer) x WHERE customer = (SELECT min(id) FROM customers);

-- DISTINCT ON for one customer
SELECT * FROM (SELECT DISTINCT ON (customer) customer, placed FROM orders ORDER BY customer, placed DESC) x WHERE customer = 77;

-- first groups
SELECT customer, count(*) FROM orders GROUP BY customer ORDER BY customer LIMIT 10;

-- first distinct values
SELECT DISTINCT customer FROM orders ORDER BY customer LIMIT 10;

-- moving average
SELECT max(average) FROM (SELECT avg(total) OVER (ORDER BY id ROWS 200 PRECEDING) average FROM orders) x;

-- sums by day
SELECT date_trunc('day', placed), sum(total) FROM orders WHERE placed < '2024-01-08' GROUP BY 1 ORDER BY 1;

-- counts by status
SELECT status, count(*) FROM orders GROUP BY status ORDER BY status;

-- median
SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY total) FROM orders;
