import { readFileSync } from 'node:fs'
import { receiveSecrets } from 'leastwise/secrets/node'
import { secrets, tokens } from './blocks.mjs'
import './routes.mjs'
import { openWorker, post } from './worker.mjs'

const { token } = await tokens.create({ role: 'worker' })
const worker = await openWorker(token)

// On the server
await secrets.put('db', '1234')
const files = { pin: 'db' }
await secrets.grant({ taskId: 'report', nodeId: worker.nodeId, files })

// On the worker
await receiveSecrets({
  identity: worker,
  ask: (after, options) => post('/work', { after }, options),
  run(task) {
    console.log(readFileSync(`${task.directory}/pin`, 'utf8'))
    process.exit()
  },
})
