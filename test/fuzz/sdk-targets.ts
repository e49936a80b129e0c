import type { Targets } from './target.ts'
import { blockRequestTargets } from './targets/block-requests.ts'
import { certificateTargets } from './targets/certificates.ts'
import { clusterTargets } from './targets/cluster.ts'
import { envelopeTargets } from './targets/envelope.ts'
import { evictionTargets } from './targets/evictions.ts'
import { journalTargets } from './targets/journal.ts'
import { requestKeyTargets } from './targets/request-key.ts'
import { returnTargets } from './targets/returns.ts'
import { secretTargets } from './targets/secrets.ts'
import { signedListTargets } from './targets/signed-lists.ts'
import { storageTargets } from './targets/storage.ts'
import { textTargets } from './targets/texts.ts'
import { trustTargets } from './targets/trust.ts'

export const SDK_TARGETS: Targets = {
  ...certificateTargets,
  ...signedListTargets,
  ...trustTargets,
  ...textTargets,
  ...secretTargets,
  ...storageTargets,
  ...evictionTargets,
  ...journalTargets,
  ...returnTargets,
  ...requestKeyTargets,
  ...blockRequestTargets,
  ...envelopeTargets,
  ...clusterTargets,
}
