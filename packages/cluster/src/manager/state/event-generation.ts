/**
 * The generation of events that this release reads. Release 0.1 reads generation 1, and release 0.2 generation 2. A
 * release that adds a kind of event, or a field that older managers must not ignore, increments this number once.
 */
export const EVENT_GENERATION = 3
