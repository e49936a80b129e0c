// `test/peers/pki/nginx-crl.test.ts` shows with a real nginx that these lines of the SDK's recipe are needed, and suffice.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { blocks } from '../../../test/docs/blocks.ts'

function linesAboutSessions(page: string): readonly string[] {
  const text = readFileSync(join(import.meta.dirname, '../../..', page), 'utf8')
  const lines = blocks(text).flatMap((block) => (block.language === 'nginx' ? block.text.split('\n') : []))
  return lines.filter((line) => line.includes('ssl_session')).map((line) => line.trim())
}

it("the recipe for tasks resumes no TLS session, as the SDK's recipe for a CRL", () => {
  const ofSdk = linesAboutSessions('docs/guides/other-software.md')
  expect(ofSdk).not.toEqual([])
  expect(linesAboutSessions('manager/docs/guides/workload-identity.md')).toEqual(ofSdk)
})
