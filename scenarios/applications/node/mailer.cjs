// Sends the mails of a queue, with the library pg. The argument names what to do: migrate, send or send-repaired.
/* global require, process */

const { Client } = require('pg');

const SCHEMA = `
  CREATE TABLE mails (id serial PRIMARY KEY, sender text);
  CREATE TABLE deliveries (mail int NOT NULL REFERENCES mails, sender text NOT NULL)`;

/** Claims mails until none is left. @param {Client} client @param {string} lock */
async function send(client, lock) {
  const sender = `sender ${process.env.WORKER}`;
  const claim = `UPDATE mails SET sender = $1
    WHERE id = (SELECT id FROM mails WHERE sender IS NULL ORDER BY id LIMIT 1 ${lock}) RETURNING id`;
  for (;;) {
    await client.query('BEGIN');
    const [mail] = (await client.query(claim, [sender])).rows;
    if (mail) await client.query('INSERT INTO deliveries VALUES ($1, $2)', [mail.id, sender]);
    await client.query('COMMIT');
    if (!mail) return;
  }
}

async function main() {
  const client = new Client({ connectionString: process.env.DATABASE_URL });
  await client.connect();
  const command = process.argv[2];
  if (command === 'migrate') await client.query(SCHEMA);
  // The mistake: after a wait for the row, PostgreSQL does not run the subquery again, so two senders claim one mail.
  else if (command === 'send') await send(client, '');
  else if (command === 'send-repaired') await send(client, 'FOR UPDATE SKIP LOCKED');
  else throw new Error(`there is no command ${command}`);
  await client.end();
}

main();
