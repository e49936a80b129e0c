// The program of each worker thread of an issue pool. It answers each chunk of requests with its certificates.

import { parentPort, workerData } from 'node:worker_threads'
import { parseCertificate } from '@leastwise/identity/certificate/certificate.ts'
import { openAuthority } from '@leastwise/identity/issuing/authority.ts'
import { signerOfKey, systemVerifier } from '@leastwise/identity/node/signer.ts'
import { issueChunk } from './issue-chunk.ts'
import type { IssueAnswer, IssueChunk, ThreadAuthority } from './issue-message.ts'

const { key, certificate, intermediates } = workerData as ThreadAuthority
const authority = await openAuthority(
  {
    certificate: parseCertificate(certificate),
    signer: signerOfKey(key),
    intermediates: intermediates.map((each) => parseCertificate(each)),
  },
  { verifier: systemVerifier },
)

parentPort?.on('message', (chunk: IssueChunk) => {
  void issueChunk(authority, chunk).then((outcomes) => {
    const answer: IssueAnswer = { id: chunk.id, ...outcomes }
    parentPort?.postMessage(answer, [answer.certificates.buffer])
  })
})
