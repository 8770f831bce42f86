/** The values of the `media` key of a trunk, listener or pool. `none` leaves its calls unanchored. */
export const mediaSettings = ['none', 'rtp', 'srtp', 'webrtc'] as const;

export type MediaSetting = (typeof mediaSettings)[number];

/** The kind of media that a party speaks: plain RTP, SRTP with SDES (RFC 4568), or DTLS-SRTP with ICE (RFC 8827). */
export type MediaProfile = Exclude<MediaSetting, 'none'>;

/** The `mediaOptions` of a trunk or listener. */
export interface MediaOptions {
  readonly interface?: string;
  readonly asymmetric?: boolean;
  readonly followSource?: boolean;
  readonly flags?: readonly string[];
}

/** The keys of a trunk or listener that concern the media of its calls. */
export interface MediaKeys {
  readonly media?: MediaSetting;
  readonly mediaOptions?: MediaOptions;
}
