// The faults that the simulation of a fleet must find. `tools/mutation/plant-faults.mjs` puts them into a copy of the packages.
//
// `shape` is the seed whose script finds the fault. An edit names a package, a text that occurs once in its sources,
// and the replacement. There, `$&` is the text, and `PLANTED` is true only while this fault is tried.
// `isMissed` marks a fault that the script does not find, and `isTheft` one that the script of thefts finds.
export const PLANTED_FAULTS = {
  'eviction-ignored': {
    shape: 1,
    edits: [
      [
        'membership',
        'const evictedKind = evictionHitting(view.set, peer, checkedAt)',
        '$& && (PLANTED ? null : evictionHitting(view.set, peer, checkedAt))',
      ],
    ],
  },
  'eviction-forgotten': {
    shape: 1,
    edits: [
      [
        'membership',
        'let view = checked.view ?? noEvictions',
        '$&; if (PLANTED) view = { ...view, set: noEvictions.set }',
      ],
    ],
  },
  'clock-ahead': {
    shape: 1,
    edits: [['membership', 'now - proven < MAX_BELIEVED_LEAD_MS', 'PLANTED || $&']],
  },
  'step-back': {
    shape: 0,
    edits: [['peer', 'if (byTicket !== null) return', 'if (!PLANTED) $&']],
  },
  'proof-reused': {
    shape: 0,
    edits: [['peer', 'for (const guard of guards) guard.add(', 'if (!PLANTED) $&']],
  },
  'proof-after-restart': {
    shape: 0,
    edits: [['peer', 'madeAt >= now - maxAgeMs && madeAt >= startedAt', 'PLANTED ? madeAt >= now - maxAgeMs : $&']],
  },
  'removals-not-learnt': {
    shape: 0,
    edits: [['manager', 'if (lists.length > 0) await inTurn(', 'if (!PLANTED) $&']],
  },
  'lost-answer': {
    shape: 1,
    edits: [['machine', 'pendingKey === null || wantsLastKey || mayHaveLeaked', 'PLANTED || $&']],
  },
  'renewal-skipped': {
    shape: 1,
    edits: [['membership', 'retryDelay({ failures: attempts,', 'PLANTED ? 86_400_000 : $&']],
  },
  restore: {
    shape: 1,
    edits: [
      ['server', 'state.listNumber < openedAt', '!PLANTED && $&'],
      ['manager', "[{ commands: [{ type: 'restored', sequence:", 'PLANTED ? [] : $&'],
    ],
  },
  'restored-ca-refused': {
    shape: 1,
    edits: [['machine', 'acceptsLaterLists: true', 'acceptsLaterLists: !PLANTED']],
  },
  'restore-ends-node': {
    shape: 0,
    edits: [['swarm', 'const mayReturn =', '$& !PLANTED &&']],
  },
  'approval-impossible': {
    shape: 0,
    edits: [['manager', 'return state.joinRules.rules.size === 0 &&', '$& !PLANTED &&']],
  },
  'read-only-for-good': {
    shape: 0,
    edits: [['log', 'attempt ??= tryToRecover(disk)', 'if (!PLANTED) $&']],
  },
  'certificate-from-future': {
    shape: 0,
    edits: [
      [
        'manager',
        'if (now >= certificateValidityOf(keys.identity()).notBefore) return false',
        '$&; if (PLANTED) return false',
      ],
    ],
  },
  'ca-from-future': {
    shape: 1,
    edits: [['machine', 'isNotValidYet || !credentials', '!PLANTED && $&']],
  },
  'token-survives-rotation': {
    shape: 1,
    isTheft: true,
    edits: [['tokens', 'storedBundleHash !== bundleHash', '!PLANTED && $&']],
  },
  'forgery-renewed': {
    shape: 1,
    isTheft: true,
    edits: [['server', 'distrustsOldRoot(state, times)) checkProven(state, peer.nodeId, findings', '!PLANTED && $&']],
  },
  'last-proof-ignored': {
    shape: 0,
    isMissed: true,
    edits: [['peer', 'lastUse?.firstUnused(started,', 'PLANTED ? started : $&']],
  },
  'proof-target-ignored': {
    shape: 0,
    isMissed: true,
    edits: [['peer', 'checkProofTarget(claims, { method: request.method,', 'if (!PLANTED) $&']],
  },
  'report-never-suspends': {
    shape: 0,
    isMissed: true,
    edits: [['manager', "maySuspend(view, evidence, at) ? 'suspend'", '!PLANTED && $&']],
  },
  'foreign-list-evicts': {
    shape: 0,
    isMissed: true,
    edits: [['manager', 'isRecorded && isOwn &&', 'isRecorded && (isOwn || PLANTED) &&']],
  },
}
