// The client of NeDB. The script `workload` describes its input and output.
/* global require, process */
const { readFileSync, writeSync } = require('node:fs');
const Datastore = require('@seald-io/nedb');

async function main() {
  // NeDB refuses a file of which a tenth is damaged, and in so small a file one torn line can be that much.
  const store = new Datastore({ filename: 'db/items', corruptAlertThreshold: 1 });
  await store.loadDatabaseAsync();
  if (process.argv[2] === 'dump') {
    for (const row of store.getAllData()) writeSync(1, `${row._id} ${row.value}\n`);
    return;
  }
  for (const line of readFileSync(0, 'utf8').trim().split('\n')) {
    const [command, key, value] = line.split(' ');
    if (command === 'put') await store.updateAsync({ _id: key }, { _id: key, value }, { upsert: true });
    // NeDB syncs only when it compacts.
    if (command === 'compact' || process.env.SYNCS === 'on') await store.compactDatafileAsync();
    if (command === 'put') writeSync(1, `${key}\n`);
  }
}

main().catch((error) => {
  console.error(error.message);
  process.exitCode = 1;
});
