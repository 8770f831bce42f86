/* The clients, the servers and the module of the soak test share these times. */

export const ringMs = 1_000;
/** The time for which a client keeps an answered call or a WebSocket open. */
export const holdMs = 2_000;
/** The time after which the application ends a call itself, as a session timer would for an abandoned call. */
export const callMsMax = 6_000;
/** The time after which a client counts its attempt as failed. */
export const patienceMs = 10_000;
/** The time that the application takes for a web request that its client abandons. */
export const slowResponseMs = 2_000;
export const registrationSeconds = 30;
