import { openNode } from 'leastwise'

/** A worker in a process of its own. To each message it answers how many bytes its buffers have. */
const [address = '', token = '', directory = ''] = process.argv.slice(2)
const node = await openNode({ directory, managers: [address], token })
process.on('message', () => {
  // Twice: what the first one finalizes is freed by the second one.
  for (let at = 0; at < 2; at += 1) globalThis.gc?.()
  process.send?.(process.memoryUsage().arrayBuffers)
})
process.once('disconnect', () => {
  void node.close()
})
process.send?.(0)
