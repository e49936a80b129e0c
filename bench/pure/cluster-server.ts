// One server of the built `examples/pure-cluster`, in a process of its own. It starts at its first message.
import { once } from 'node:events'
import { loadExample } from './cluster-example.ts'

const [folder, connectionString, unlockKey] = process.argv.slice(2) as [string, string, string]
const example = await loadExample(folder)
process.send!('loaded')

// oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- Node's types hide that it is an emitter
await once(process, 'message')
const store = example.postgresStore(example.connect(connectionString))
const { port } = await example.startServer({ store, unlockKey, host: '127.0.0.1', port: 0 })
process.send!(port)
