/** Each release that adds a case to {@link generationOf} increments this number. */
export const EVENT_GENERATION = 3
