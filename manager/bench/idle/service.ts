import { createServer } from 'node:http'
import type { openNode } from 'leastwise'

export type Opening = Parameters<typeof openNode>[0]

const given = process.env['BENCH_NODE']

// A service that nobody calls, with a node in it when that is wanted.
createServer((_request, response) => response.end()).listen(0, '127.0.0.1')
if (given !== undefined) {
  const node = await (await import('leastwise')).openNode(JSON.parse(given) as Opening)
  node.run(() => ({ message: 'done' }))
}
process.send!('ready')
process.once('disconnect', () => process.exit())
