import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { TLSSocket } from 'node:tls'
import { expect, it } from 'vitest'
import { createRootRotationDriver } from '../../../packages/manager/src/ca/root/rotation-driver.ts'
import { isCollected } from '../../support/garbage.ts'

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
