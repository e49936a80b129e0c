/**
 * The generation (format version) of events that this release reads. Release 0.1 reads generation 1, and release 0.2
 * reads generation 2. A release increments this number once if it adds a kind of event, or a field that older managers
 * must not ignore.
 */
export const EVENT_GENERATION = 6
