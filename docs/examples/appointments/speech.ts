/**
 * A stand-in for a speech service, in the messages of Twilio's Media Streams. It beeps, listens until the caller pauses, and
 * reports how long the caller has spoken. Set SPEECH to use a real service, and then delete this file and its route.
 */
import type { EmbeddedWebSocket } from 'sailring';

const frameMs = 20;
const pauseMs = 1_000;
const patienceMs = 5_000;

/** A square wave of 1 kHz in µ-law, which lasts 300 ms. */
const beep = Buffer.alloc(2_400, Buffer.from('b0b0b0b030303030', 'hex')).toString('base64');

/** The three bits after the sign are the inverted exponent of a µ-law sample. */
const isLoud = (byte: number): boolean => (~byte & 0x70) >= 0x30;

export function transcribe(socket: EmbeddedWebSocket): void {
  const send = (message: object): void => socket.send(JSON.stringify(message));
  let [isListening, spokenMs, silentMs] = [false, 0, 0];
  socket.onMessage((text) => {
    const { event, streamSid, media } = JSON.parse(String(text)) as {
      event: string;
      streamSid: string;
      media: { payload: string };
    };
    if (event === 'start') {
      send({ event: 'media', streamSid, media: { payload: beep } });
      send({ event: 'mark', streamSid, mark: { name: 'beep' } });
    }
    if (event === 'mark') isListening = true;
    if (event !== 'media' || !isListening) return;
    const isSpeech = Buffer.from(media.payload, 'base64').some(isLoud);
    spokenMs += isSpeech ? frameMs : 0;
    silentMs = isSpeech ? 0 : silentMs + frameMs;
    if (silentMs < (spokenMs > 0 ? pauseMs : patienceMs)) return;
    isListening = false;
    send({ event: 'transcript', text: `${Math.round(spokenMs / 1_000)} seconds of speech` });
    socket.close();
  });
}
