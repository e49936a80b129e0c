import { openManager } from 'leastwise'

// A whole manager in a process of its own, for `tasks.ts`. It prints its address.

const manager = await openManager({
  directory: process.argv[2] ?? '',
  listen: '127.0.0.1:0',
  trustDomain: 'prod.example',
})
process.stdout.write(`${manager.address}\n`)
