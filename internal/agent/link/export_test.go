package link

// The tests are in a package of their own, because the fake wire imports this one.

var MeetGateways = (*Link).meetGateways

var Senders = senders
