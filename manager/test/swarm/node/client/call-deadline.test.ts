import { expect, it, onTestFinished, vi } from 'vitest'
import { Dispatcher } from '../../../../packages/swarm/src/gen/docker/swarmkit/v1/dispatcher_pb.ts'
import { FastPathContext } from '../../../../packages/swarm/src/node/grpc/fast-path-context.ts'

it('a handler that reads its signal after the deadline sets no negative timer, of which Node would warn', () => {
  vi.useFakeTimers({ toFake: ['Date'] })
  const timer = vi.spyOn(globalThis, 'setTimeout')
  onTestFinished(() => {
    timer.mockRestore()
    vi.useRealTimers()
  })
  const call = { headers: { 'grpc-timeout': '50m' }, stream: { whenOver: () => undefined } }
  const context = new FastPathContext(Dispatcher.method.heartbeat, call as never, { header: null, trailer: null })
  vi.setSystemTime(Date.now() + 80)
  expect(context.signal.aborted).toBe(false)
  expect(timer.mock.calls.map(([, ms]) => ms)).toEqual([0])
})
