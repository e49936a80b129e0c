import { createServer } from 'node:https'
import { httpsPost } from 'leastwise/identity/node/parts'
import * as identity from 'leastwise/identity/parts'
import { expect, it } from 'vitest'
import { verifyIssued } from '../../blocks/external/src/ca/verify-issued.ts'
import { secureContextOptions } from '../../blocks/mtls/src/tls/options/tls-options.ts'
import { goodAnswer, URL_1 } from '../blocks/external/support/external-support.ts'
import {
  ca,
  DAY_MS,
  forge,
  forgedCsr,
  HOUR_MS,
  manager,
  newId,
  now,
  otherRoot,
  ports,
  root,
  signal,
  verifier,
  worker,
} from './support/cluster.ts'
import { decision } from './support/decision.ts'
import { listen, respond } from './support/network.ts'

const { csr, grant } = worker
const issue = async (change: object, request = csr) =>
  await identity.issueCertificate(ca, request, { ...grant, ...change }, ports)
const valid = { answer: worker.leaf, csr, grant, now, roots: [root], verifier }

/** Asks an external CA in memory, which answers each request with the same certificate. */
async function ask({ answer, csr: request, grant: terms, now: at, ...options }: typeof valid) {
  const http = { post: async () => goodAnswer(answer) }
  return await identity
    .openExternalAuthority({ ...options, urls: [URL_1], http })
    .issue(request, terms, { now: at, signal })
}

for (const [what, change] of Object.entries({
  'a forged signature': { answer: forge(worker.leaf) },
  'another root': { roots: [otherRoot] },
  'another key': { answer: await issue({}, manager.csr) },
  'another role': { answer: await issue({ role: 'manager' }) },
  'another zone': { answer: await issue({ zone: 'pay' }) },
  'another node': { answer: await issue({ nodeId: newId() }) },
  'a longer lifetime': { answer: await issue({ lifetimeMs: DAY_MS }) },
})) {
  const row = { bad: { ...valid, ...change }, good: valid, nested: ['grant'] }
  decision(`an external CA's answer with ${what} is refused`, { ...row, run: ask })
  decision(`verifyIssued refuses a certificate with ${what}`, {
    ...row,
    run: async ({ answer, ...expected }) => await verifyIssued(answer, expected),
  })
}

decision('an external CA signs no forged CSR', { bad: { ...valid, csr: forgedCsr }, good: valid, run: ask })

async function startServer() {
  const { pem } = await identity.issueHostCertificate(ca, csr, { hosts: ['127.0.0.1'], lifetimeMs: HOUR_MS }, ports)
  const port = await listen(createServer(secureContextOptions({ ...worker.tls, certificateChain: pem }), respond))
  return { url: `https://127.0.0.1:${port}/sign`, body: Buffer.of(), deadlineMs: 60_000, maxAnswerBytes: 100, signal }
}

decision('httpsPost sends nothing to a server under another root', async () => {
  const request = await startServer()
  return {
    bad: { serverRoots: otherRoot.pem, identity: () => manager.tls },
    good: { serverRoots: root.pem },
    run: async (options) => await httpsPost(options).post(request),
  }
})

it.each([undefined, null, ''])('httpsPost trusts no public CA if serverRoots is %j', async (roots) => {
  const request = await startServer()
  for (const client of [null, manager.tls])
    await expect(
      async () => await httpsPost({ serverRoots: roots!, identity: () => client }).post(request),
    ).rejects.toThrow(TypeError)
})
