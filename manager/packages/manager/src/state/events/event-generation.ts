/**
 * The generation (format version) of events that this release reads. A release
 * increments this number once if it adds a kind of event, or a field that the last release must not ignore. Such an
 * event names the new generation in its `EventKind`.
 */
export const EVENT_GENERATION = 6
