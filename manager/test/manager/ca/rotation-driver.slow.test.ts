import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { TLSSocket } from 'node:tls'
import { expect, it } from 'vitest'
import { isCollected } from '../../../../test/support/garbage.ts'
import { createRootCa } from '../../../packages/manager/src/ca/root/new-root.ts'
import { createRootRotationDriver } from '../../../packages/manager/src/ca/root/rotation-driver.ts'

it('the loop that advances a root rotation keeps no reference to a closed connection while the rotation finishes', async () => {
  const state = () => ({ authority: { phase: 'founded', rotation: { phase: 'finishing', aim: 1 } } })
  const driver = createRootRotationDriver({ store: { state } } as never)
  const comeAndGo = async (): Promise<WeakRef<object>> => {
    const socket = new TLSSocket(new PassThrough())
    driver.saw(socket)
    socket.destroy()
    await once(socket, 'close')
    return new WeakRef(socket)
  }
  expect(await isCollected(await comeAndGo())).toBe(true)
  // The driver lives.
  driver.saw(new TLSSocket(new PassThrough()))
})

it('a manager reports once a minute that the new root of a rotation is not valid yet', async () => {
  const begins = Date.UTC(2026, 0, 1)
  const { root } = await createRootCa(null, { now: begins + 3_600_000 })
  const rotation = { phase: 'cross-signed', policy: {}, target: { root } }
  const authority = { phase: 'founded', roots: [root], bridges: [], rotation }
  const control = new AbortController()
  const reportedAt: number[] = []
  let secondsLeft = 150
  const driver = createRootRotationDriver({
    store: { state: () => ({ authority }) },
    now: () => begins - secondsLeft * 1000,
    announce: ({ code }: { code?: string }) => code === 'TRUST_BUNDLE_ROOT_INVALID' && reportedAt.push(secondsLeft),
    pauseRotation: async () => {
      secondsLeft -= 10
      if (secondsLeft < -100) control.abort()
    },
  } as never)
  await driver.run(control.signal)
  expect(reportedAt).toEqual([150, 90, 30])
})
