// Builds the publisher's calls for sealed secrets. A sealed secret is encrypted for the key of one zone, so that only
// that zone's nodes can read it.
//
// A change has three steps. The new file is saved under a temporary name. Its digest is then signed and published, in
// the list of the role `targets` (`TOP`). Last, the file is settled, which means that it gets its final name.

import { readOptions, STRING } from '@leastwise/base'
import { parseZone } from '@leastwise/identity/certificate/names/zone.ts'
import type { KeyWrapper } from '@leastwise/identity/ports.ts'
import { TrustError } from '../../errors.ts'
import { withTargets } from '../../publish/bodies.ts'
import { isSealingTarget, secretsOfZone } from '../../sealed/sealed-targets.ts'
import type { Edits } from '../publications/edition.ts'
import type { Publication } from '../publications/publication.ts'
import { listOf, TOP } from '../publisher/published-lists.ts'
import { createValueCalls } from './sealed-values.ts'
import type { Sealer } from './sealer-types.ts'
import { type PublishChanges, requireZone } from './target-changes.ts'
import { openZoneFiles, type ZoneFiles } from './zone-files.ts'
import { createZoneKeyCalls } from './zone-keys.ts'

/** What a sealer needs of its publisher. Each call waits for its turn. */
interface SealerParts {
  readonly warn: (message: string) => void
  readonly directory: string
  readonly wrapper: KeyWrapper
  /** Signs the edits, and publishes them. If other operators must sign too, they wait as a draft. */
  readonly change: (edit: (published: Publication) => Promise<Edits>) => Promise<unknown>
  /** Runs `work` on the present publication. It does not wait for a draft. */
  readonly whenPublished: <Value>(work: (published: Publication, hasDraft: boolean) => Promise<Value>) => Promise<Value>
  /** Runs `save` when the change is signed, and before it is published. */
  readonly saveWhenSigned: (save: () => Promise<void>) => void
}

/** Returns the calls for sealed secrets. They keep the files of a zone in step with its publication. */
export function createSealer({ directory, wrapper, change, whenPublished, saveWhenSigned, warn }: SealerParts): Sealer {
  const filesOf = (zone: string): ZoneFiles => openZoneFiles(directory, parseZone(zone), wrapper)

  /** Settles the files of one secret, or of all secrets of a zone. The files of a draft keep their temporary names. */
  const settle = async (zone: string, name?: string): Promise<void> => {
    await whenPublished(async (published, hasDraft) => {
      if (hasDraft) return
      const secrets = [...secretsOfZone(published.top.metadata, zone)].filter(([each]) => (name ?? each) === each)
      await filesOf(zone).settle(requireZone(published, zone), secrets)
    })
  }

  const publish: PublishChanges = async (zone, name, plan) => {
    const files = filesOf(zone)
    await change(async (published) => {
      const changes = await plan(published, files)
      const { targets } = published.top.metadata
      // Zones and sealed values share their list with signed work, and must not replace any.
      const [taken] = changes.find(([each]) => targets.has(each) && !isSealingTarget(targets.get(each))) ?? []
      if (taken !== undefined)
        throw new TrustError('NAME_INVALID', `signed work has the name ${taken}; revoke it first`)
      return new Map(changes.length === 0 ? [] : [[TOP, withTargets(listOf(published, TOP), changes)]])
    })
    await settle(zone, name)
  }

  return {
    ...createZoneKeyCalls(publish, saveWhenSigned),
    ...createValueCalls(publish, warn),
    sealedFiles: async (options) => {
      const { zone } = readOptions('sealedFiles', options, { zone: STRING })
      const files = filesOf(zone)
      await settle(zone)
      return await whenPublished(async (published) => {
        // This throws for an unknown zone.
        requireZone(published, zone)
        const all = new Map<string, Uint8Array>()
        // A value with `sealedFor` is sealed for a former key of the zone, so no reader accepts it.
        for (const [name, { current, sealedFor }] of secretsOfZone(published.top.metadata, zone))
          if (sealedFor === undefined) all.set(name, await files.readValue(name, current))
        return all
      })
    },
  }
}
