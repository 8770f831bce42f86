/**
 * Erin's phone: JsSIP in Chromium, over WSS and with WebRTC. It answers every call and echoes the audio. It dials each
 * line of its standard input, except for baresip's commands such as `/hold`, and prints the events of its calls.
 * If its argument is a frequency, it sends that tone instead of the echo.
 */
import { createInterface } from 'node:readline';
import { openPage } from './browser.ts';

const script = `
const audio = new AudioContext();
const echo = audio.createMediaStreamDestination();
const analyser = new AnalyserNode(audio, { smoothingTimeConstant: 0 });
const frequency = ${Number(process.argv[2] ?? 0)};
const tone = new OscillatorNode(audio, { frequency });
tone.connect(new GainNode(audio, { gain: 0.2 })).connect(echo);
tone.start();
// Prints "heard" once this tone has been the loudest one for 300 ms.
const listenFor = (hertz, count = 0) => {
  if (count === 6) return console.log('heard');
  const levels = new Float32Array(analyser.frequencyBinCount);
  analyser.getFloatFrequencyData(levels);
  const peak = Math.max(...levels);
  const isTone = peak > -40 && Math.abs(levels.indexOf(peak) * audio.sampleRate / analyser.fftSize - hertz) < 30;
  setTimeout(listenFor, 50, hertz, isTone ? count + 1 : 0);
};
const media = () => ({ mediaStream: echo.stream.clone() });
const listen = (connection) => connection.addEventListener('track', ({ track }) => {
  const stream = new MediaStream([track]);
  // Chromium decodes a remote track only while an element plays it.
  Object.assign(new Audio(), { srcObject: stream }).play();
  audio.createMediaStreamSource(stream).connect(frequency === 0 ? echo : analyser);
});
const phone = new JsSIP.UA({
  sockets: [new JsSIP.WebSocketInterface('wss://sip.example.com')],
  uri: 'sip:erin@sip.example.com',
  password: 'secret-of-erin',
});
phone.on('registered', () => console.log('registered'));
let call;
phone.on('newRTCSession', ({ session, originator }) => {
  call = session;
  session.on('sdp', ({ originator, type, sdp }) => console.log(originator, type, sdp));
  for (const event of ['confirmed', 'ended', 'failed']) session.on(event, () => console.log(event));
  // Gathering can take long on a network without internet access, so the phone uses the first candidates.
  session.on('icecandidate', ({ ready }) => setTimeout(ready, 500));
  if (originator === 'local') return listen(session.connection);
  session.on('peerconnection', ({ peerconnection }) => listen(peerconnection));
  session.answer(media());
});
phone.start();
const commands = {
  '/listen': listenFor,
  '/hold': () => call.hold(),
  '/resume': () => call.unhold(),
  '/reinvite': () => call.renegotiate(),
  '/transfer': (target) => call.refer(target).on('accepted', () => call.isEnded() || call.terminate()),
  '/hangup': () => call.terminate(),
};
globalThis.type = (word, target) => void (word in commands ? commands[word](target) : phone.call(word, media()));
undefined;`;

// The site kills this process together with the browser, so nothing needs to be closed.
const page = await openPage({ after: () => undefined }, 'jssip', 'JsSIP', [
  '--host-resolver-rules=MAP sip.example.com 192.0.2.10',
  '--no-proxy-server',
  '--autoplay-policy=no-user-gesture-required',
  '--disable-features=WebRtcHideLocalIpsWithMdns,LocalNetworkAccessChecks',
]);
page.on('console', (message) => {
  console.log(message.text());
});
page.on('pageerror', (error) => {
  console.log(error.message);
});
await page.evaluate(script);
for await (const line of createInterface({ input: process.stdin })) {
  await page.evaluate(`type(...${JSON.stringify(line.split(' '))})`);
}
await page.context().browser()?.close();
process.exit(0);
