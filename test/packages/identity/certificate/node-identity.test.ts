import * as fc from 'fast-check'
import { parseCertificate, parseClusterId, parseNodeId } from 'leastwise/identity'
import { describe, expect, it } from 'vitest'
import { readName } from '../../../../packages/identity/src/certificate/names/name.ts'
import {
  encodeNodeSubject,
  parseNodeSubject,
} from '../../../../packages/identity/src/certificate/names/node-identity.ts'
import { openDer } from '../../../../packages/identity/src/der/reader.ts'
import { codeOf, ENGINES } from '../support/forge.ts'

const id = fc.string({
  unit: fc.constantFrom(...'0123456789abcdefghijklmnopqrstuvwxyz'.split('')),
  minLength: 25,
  maxLength: 25,
})

describe('node ids and cluster ids', () => {
  it('are 25 characters of 0-9 and a-z, and a cluster id may have the prefix FIPS', async () => {
    await fc.assert(
      fc.property(id, (text) => {
        expect(parseNodeId(text)).toBe(text)
        expect(parseClusterId(text)).toBe(text)
        expect(parseClusterId(`FIPS.${text}`)).toBe(`FIPS.${text}`)
        expect(() => parseNodeId(`FIPS.${text}`)).toThrowCode('NODE_ID_MALFORMED')
      }),
    )
  })

  it('are refused in any other form', async () => {
    const good = 'a'.repeat(25)
    for (const bad of [
      '',
      good.slice(1),
      `${good}a`,
      good.replace('a', 'A'),
      `${good}\n`,
      ` ${good}`,
      good.replace('a', '-'),
      `fips.${good}`,
    ]) {
      expect(() => parseNodeId(bad)).toThrowCode('NODE_ID_MALFORMED')
      expect(() => parseClusterId(bad)).toThrowCode('CLUSTER_ID_MALFORMED')
    }
    await fc.assert(
      fc.property(fc.string(), (text) => ['ok', 'NODE_ID_MALFORMED'].includes(codeOf(() => parseNodeId(text)))),
    )
  })
})

describe('the subject of a node', () => {
  it('is written as a Docker manager writes it', () => {
    for (const { clusterId, nodeId, role, leaf } of ENGINES) {
      const subject = { clusterId: parseClusterId(clusterId), nodeId: parseNodeId(nodeId), role }
      const certificate = parseCertificate(leaf)
      expect(encodeNodeSubject(subject)).toEqual(certificate.subject.der)
      expect(parseNodeSubject(certificate.subject)).toEqual(subject)
    }
  })

  it('is unchanged after encoding and parsing', async () => {
    await fc.assert(
      fc.property(
        id,
        id,
        fc.constantFrom('worker' as const, 'manager' as const),
        fc.boolean(),
        (cluster, node, role, fips) => {
          const subject = {
            clusterId: parseClusterId(fips ? `FIPS.${cluster}` : cluster),
            nodeId: parseNodeId(node),
            role,
          }
          const name = readName(
            openDer(encodeNodeSubject(subject), { code: 'CERTIFICATE_MALFORMED', document: 'name' }),
          )
          expect(parseNodeSubject(name)).toEqual(subject)
        },
      ),
    )
  })
})
