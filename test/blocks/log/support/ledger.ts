/** The host's own state in the samples of release 0.2. */
export const ledger = {
  initial: { values: [] as unknown[], fillers: 0 },
  decide: () => [],
  evolve: (state: { values: unknown[]; fillers: number }, event: { filler?: true; value?: unknown }) =>
    event.filler ? { ...state, fillers: state.fillers + 1 } : { ...state, values: [...state.values, event.value] },
}
