/** Supplies Gson's module name while the client's descriptor is compiled, because Debian's Gson does not declare it. */
module com.google.gson { }
