/** What happens to the answered calls of a server that has died. */
export const lostCallModes = ['ignore', 'hang-up', 'recover'] as const;

export type LostCallMode = (typeof lostCallModes)[number];
