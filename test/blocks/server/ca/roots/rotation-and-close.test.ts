import { once } from 'node:events'
import { get } from 'node:https'
import { expect, it } from 'vitest'
import { until } from '../../../../support/until.ts'
import { listen } from '../../../machine/support.ts'
import { openServer } from '../../../protocol/support.ts'

it('peerOf names the caller in a listener of close, also after a root rotation has begun', async () => {
  const { ca, me, join } = await openServer()
  const worker = await join()
  const leavers: unknown[] = []
  const server = me.serveHttps({}, (incoming, response) => {
    response.on('close', () => {
      try {
        leavers.push(me.peerOf(incoming).nodeId)
      } catch (error) {
        leavers.push(error)
      }
    })
    response.write('an open stream')
  })
  const request = get(await listen(server), worker.clientOptions()).on('error', () => undefined)
  await once(request, 'response')

  const formerBundle = me.trustBundle
  await ca.rotateRoot()
  await until('the second root', () => me.trustBundle !== formerBundle)
  request.destroy()
  await until('the end of the stream', () => leavers.length > 0)
  expect(leavers).toEqual([worker.nodeId])
})
