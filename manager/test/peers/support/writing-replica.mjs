// A replica that creates secrets until it is killed. It prints the name of each acknowledged one.
import { writeSync } from 'node:fs'
import { openManager } from 'leastwise'
import { postgresLog } from 'leastwise/postgres'

const { DATABASE_URL: connectionString, UNLOCK_KEY: unlockKey } = process.env
const manager = await openManager({ log: postgresLog({ connectionString }), unlockKey, listen: '127.0.0.1:0' })
await Promise.all(
  ['a', 'b', 'c', 'd'].map(async (letter) => {
    const user = `${letter}${process.pid}`
    const { secrets } = manager.as({ name: user })
    for (let count = 0; ; count += 1) {
      const { name } = await secrets.create({ name: `${user}.${count}`, value: 'heron' })
      writeSync(1, `${name}\n`)
    }
  }),
)
