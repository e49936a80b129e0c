import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, openSync, readSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { openManager } from 'leastwise'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../../test/support/until.ts'
import { openRunCluster, sh } from '../cluster/support/run-support.ts'

const { O_NONBLOCK, O_RDONLY, O_WRONLY } = constants

/** Repeats a read or a write until the pipe is empty or full. */
function repeatUntilBlocked(transfer: () => number): void {
  try {
    while (transfer() > 0);
  } catch (error) {
    expect(error).toMatchObject({ code: 'EAGAIN' })
  }
}

/** Starts `run` with a named pipe for its errors. Its program makes that pipe non-blocking, as programs of Node do. */
async function runWithLogPipe() {
  const { commandOf, manager, root, nodeId } = await openRunCluster()
  const path = join(root, 'log')
  execFileSync('mkfifo', [path])
  const pipe = { reader: openSync(path, O_RDONLY | O_NONBLOCK), writer: openSync(path, O_WRONLY | O_NONBLOCK) }
  const program = `exec '${process.execPath}' -e 'process.stderr; console.log(); setInterval(() => {}, 1000)'`
  const [command = '', ...args] = commandOf(sh(program))
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', pipe.writer] })
  onTestFinished(() => {
    child.kill('SIGKILL')
    for (const descriptor of Object.values(pipe)) closeSync(descriptor)
  })
  await once(child.stdout!, 'data')
  let log = ''
  const logged = async (text: string): Promise<void> => {
    await until(`${text} in the log`, () => {
      const buffer = Buffer.alloc(65_536)
      repeatUntilBlocked(() => {
        const count = readSync(pipe.reader, buffer)
        log += buffer.toString('latin1', 0, count)
        return count
      })
      return log.includes(text)
    })
  }
  /** Restarts the manager. The node has printed the outage when it is back. */
  const restart = async () => {
    const listen = manager.address
    const id = nodeId()
    await manager.close()
    const again = await openManager({ directory: join(root, 'manager'), listen })
    onTestFinished(again.close)
    await until('the return of the node', () => again.nodes.list({ id })[0]?.state === 'ready')
    return async () => await again.nodes.evict(id)
  }
  return { path, pipe, logged, restart }
}

describe('the errors of leastwise run', { timeout: 90_000 }, () => {
  it('arrive whole after their pipe was full', async () => {
    const { pipe, logged, restart } = await runWithLogPipe()
    repeatUntilBlocked(() => writeSync(pipe.writer, Buffer.alloc(4096)))
    const evict = await restart()
    await logged('disconnected')
    await evict()
    await logged('NODE_EVICTED')
  })

  it('reach the next reader of a named pipe', async () => {
    const { path, pipe, logged, restart } = await runWithLogPipe()
    closeSync(pipe.reader)
    const evict = await restart()
    pipe.reader = openSync(path, O_RDONLY | O_NONBLOCK)
    await evict()
    await logged('NODE_EVICTED')
  })
})
