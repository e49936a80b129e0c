import { createContextValues, type HandlerContext } from '@connectrpc/connect'
import { SwarmError } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { resetCallContextKey, serverStopsIteratorContextKey } from '../../../../packages/swarm/src/access.ts'
import type { Waiting } from '../../../../packages/swarm/src/manager/port.ts'
import { OneStreamPerNode, ServerStream } from '../../../../packages/swarm/src/manager/server-stream.ts'
import { waitingOf } from '../../../../packages/swarm/src/manager/waiting.ts'

/** A call whose server returns what it iterates, unless told otherwise. */
function call({ returns = true } = {}) {
  const over = new AbortController()
  const seen = { cut: 0, signals: 0 }
  const values = createContextValues()
    .set(serverStopsIteratorContextKey, returns)
    .set(resetCallContextKey, () => {
      seen.cut += 1
    })
  const context = {
    values,
    get signal() {
      seen.signals += 1
      return over.signal
    },
  } as HandlerContext
  return { context, seen, over }
}

/** A host that says these values, each letter in a message of its own, and then waits until its signal fires. */
const letters = (...words: readonly string[]) =>
  async function* ({ signal }: Waiting): AsyncGenerator<string, void, void> {
    yield* words
    await new Promise((resolve) => {
      signal.addEventListener('abort', resolve)
    })
  }
/** A host that waits for ever, and heeds nothing. */
const deaf: AsyncIterable<string> = {
  [Symbol.asyncIterator]: () => ({ next: async () => await new Promise(() => undefined) }),
}
const replaced = new SwarmError('SESSION_REPLACED', 'listen there')

describe('ServerStream', () => {
  it('yields every encoded message, and creates no abort signal if the gRPC server ends the stream by calling return()', async () => {
    const { context, seen } = call()
    const stream = new ServerStream(context, (scope) => ({
      values: letters('ab', '', 'c')(waitingOf(scope)),
      encode: String,
    }))
    const said = []
    for (let count = 0; count < 3; count += 1) said.push((await stream.next()).value)
    expect(said).toEqual(['a', 'b', 'c'])
    const waiting = stream.next()
    await stream.return()
    expect([await waiting, await stream.next()]).toEqual([{ done: true }, { done: true }])
    expect(seen).toEqual({ cut: 0, signals: 0 })
  })

  it("ends when the request's abort signal fires, if the gRPC server does not end streams by calling return()", async () => {
    const { context, seen, over } = call({ returns: false })
    const stream = new ServerStream(context, () => ({ values: deaf, encode: String }))
    const waiting = stream.next()
    over.abort(new Error('gone'))
    await expect(waiting).rejects.toThrow('gone')
    expect(seen.signals).toBe(1)
  })

  it('end(reason) makes the pending or the next read reject with that reason', async () => {
    for (const isWaiting of [true, false]) {
      const { context, seen } = call()
      let over: unknown = null
      const stream = new ServerStream(context, ({ signal }) => {
        signal.addEventListener('abort', () => {
          over = signal.reason
        })
        return { values: letters('a')({ signal }), encode: String }
      })
      await stream.next()
      const waiting = isWaiting ? stream.next() : null
      stream.end(replaced)
      await expect(waiting ?? stream.next()).rejects.toBe(replaced)
      expect([over, seen.cut, await stream.next()]).toEqual([replaced, 1, { done: true }])
    }
  })

  it('rejects with the error that the application throws while starting the stream or encoding a message', async () => {
    const failing = [
      () => {
        throw replaced
      },
      async () => await Promise.reject(replaced),
      () => ({
        values: letters('a')(new AbortController()),
        encode: () => {
          throw replaced
        },
      }),
    ]
    for (const begin of failing) {
      const stream = new ServerStream<string, string>(call().context, begin)
      await expect(stream.next()).rejects.toBe(replaced)
      expect(await stream.next()).toEqual({ done: true })
    }
  })

  it("a node's new stream replaces its old stream, and a callback runs when the node's last stream ends", async () => {
    const gone: string[] = []
    const kind = new OneStreamPerNode('its letters', (nodeId) => gone.push(nodeId))
    const open = (nodeId: string) =>
      new ServerStream(call().context, (scope) => {
        scope.replace(kind, nodeId)
        return { values: deaf, encode: String }
      })
    const [first, second, other] = [open('a'), open('a'), open('b')]
    const refused = expect(first.next()).rejects.toThrowCode('SESSION_REPLACED')
    const waiting = [second.next(), other.next()]
    await refused
    expect(gone).toEqual([])
    await second.return()
    await other.return()
    await Promise.all(waiting)
    expect(gone).toEqual(['a', 'b'])
  })
})
