import { createServer } from 'node:http'
import express from 'express'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { listenForTest, ORIGIN, send, verdictOf } from '../../cluster/support/proof-support.ts'

describe('Express', () => {
  it('verifies a proof below a mount before its body parser, and refuses it after the parser', async () => {
    const testbed = createTestbed()
    onTestFinished(testbed.close)
    const manager = await testbed.openManager({ directory: 'manager', listen: '127.0.0.1:0', origin: ORIGIN })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const agent = await testbed.openNode({ directory: 'agent', managers: [manager.address], token })
    const verify: express.RequestHandler = async (request, response, next) => {
      response.locals['verdict'] = await verdictOf(manager, request)
      next()
    }
    const answer: express.RequestHandler = (request, response) => {
      response.json([response.locals['verdict'], request.body])
    }
    const app = express().use('/api', verify, express.json(), answer).use('/late', express.json(), verify, answer)
    const port = await listenForTest(createServer(app))
    const post = async (path: string, proven = path): Promise<unknown> => {
      const sent = { method: 'POST', body: '{"a":1}' }
      const proof = await agent.http.headers({ ...sent, url: ORIGIN + proven })
      return JSON.parse(await send(port, { ...sent, path, headers: { ...proof, 'content-type': 'application/json' } }))
    }
    expect(await post('/api/jobs')).toEqual([agent.id, { a: 1 }])
    expect(await post('/api/jobs', '/jobs')).toEqual(['PROOF_MISMATCH', { a: 1 }])
    expect(await post('/late/jobs')).toEqual(['PROOF_BODY_UNCHECKED', { a: 1 }])
  })
})
