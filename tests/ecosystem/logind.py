"""What a kubelet needs of systemd-logind for its graceful shutdown, on the private bus whose address is the argument. SIGUSR1 announces a
shutdown. The program exits when the kubelet releases its inhibitor lock, which is when a real machine would power off."""
import os
import signal
import sys

import dbus.mainloop.glib
import dbus.service
from gi.repository import GLib

MANAGER = "org.freedesktop.login1.Manager"


class Manager(dbus.service.Object):
    @dbus.service.method(dbus.PROPERTIES_IFACE, "ss", "v")
    def Get(self, _interface, _name):
        """InhibitDelayMaxUSec. The kubelet would reconfigure logind if it were short."""
        return dbus.UInt64(3600 * 10**6)

    @dbus.service.method(MANAGER, "ssss", "h")
    def Inhibit(self, _what, _who, _why, _mode):
        reader, writer = os.pipe()
        GLib.io_add_watch(reader, GLib.PRIORITY_DEFAULT, GLib.IO_HUP, lambda *_: os._exit(0))
        with open(writer, "wb") as lock:
            return dbus.types.UnixFd(lock)

    @dbus.service.signal(MANAGER, "b")
    def PrepareForShutdown(self, begins):
        pass


if __name__ == "__main__":
    bus = dbus.bus.BusConnection(sys.argv[1], mainloop=dbus.mainloop.glib.DBusGMainLoop())
    manager = Manager(dbus.service.BusName("org.freedesktop.login1", bus), "/org/freedesktop/login1")
    GLib.unix_signal_add(GLib.PRIORITY_DEFAULT, signal.SIGUSR1, manager.PrepareForShutdown, True)
    print("ready", flush=True)
    GLib.MainLoop().run()
