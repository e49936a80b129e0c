// Each public call that reads a PEM file gets the same forms of it, and must give the same result as for the clean file.
// The compiler lists those calls. So a new one fails here until it has a reader in `pem-readers.ts`, or a reason below.

import { describe, expect, it } from 'vitest'
import { MESSY_FILES } from '../../support/messy-files.ts'
import { pemParameters } from './pem-parameters.ts'
import { PEM_READERS } from './pem-readers.ts'

/** The arguments that read no file of a user, by their reason. Each text is the beginning of an argument's name. */
const NO_READERS: Readonly<Record<string, readonly string[]>> = {
  'is no PEM': [
    'EtcdClient.',
    'admit: task.signatures',
    'admitManager: key',
    'createRaftStorage: log.',
    'createTrust: root',
    'openReaderKey: file',
    'planIsolation: request.deliveryRoot',
    'probeIsolation: mount.root',
    'signedFieldsFor: task.signatures',
    'systemTrust: options.file',
    'wipeAbandonedRoots: ownRoot',
  ],
  'is the name of a file': ['admit: task.fields.identity', 'signedFieldsFor: task.fields.identity'],
  'is the result of another call of the SDK': [
    'RotationMembers.behind: rotation.',
    'clusterAuthority.decide: command.',
    'clusterRegistry.decide: command.',
    'isRootVouchedFor: options.bridges',
    'issuersOf: options.bridges',
    'membership.decide: command.',
    'openIdentity: givenOptions.ca.',
    'planRecovery: proven.',
  ],
  'is stored as it is': ['KeyFile.save: content.'],
  'comes from a peer, which has signed it': ['proveRecovery: request.csr'],
}

const TEXT_FORMS = MESSY_FILES.filter(([name]) => name.startsWith('text'))
/** Beside roots that nobody trusts yet, `verifyTrustBundle` refuses bytes outside ASCII, which could be a root in DER. */
const ALL_FORMS = MESSY_FILES.filter(([name]) => !name.includes('Latin-1'))

describe.each(PEM_READERS.map((reader) => [reader.covers[0], reader] as const))('%s', (_, { read, isTextOnly }) => {
  it('gives the result of the clean file for each form', async () => {
    const cleanResult = await read((pem) => pem)
    for (const [name, mess] of isTextOnly ? TEXT_FORMS : ALL_FORMS) {
      const result = await Promise.try(read, mess as (pem: string) => string).catch(String)
      expect.soft(result, name).toEqual(cleanResult)
    }
  })
})

it('each public argument that takes PEM has a reader, or a reason to have none', () => {
  const parameters = pemParameters()
  const beginnings = Object.values(NO_READERS).flat()
  const needsReader = (parameter: string): boolean => !beginnings.some((start) => parameter.startsWith(start))
  expect(PEM_READERS.flatMap(({ covers }) => covers).toSorted()).toEqual(parameters.filter(needsReader))
  expect(beginnings.filter((start) => !parameters.some((parameter) => parameter.startsWith(start)))).toEqual([])
}, 180_000)
