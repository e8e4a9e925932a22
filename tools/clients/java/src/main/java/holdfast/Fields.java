package holdfast;

import static holdfast.Clock.SECOND;

import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParseException;
import com.google.gson.JsonParser;
import com.google.gson.JsonPrimitive;
import java.util.ArrayList;
import java.util.List;

/** A JSON object. An absent field, or one of another type, reads as zero, false or empty. */
class Fields {
    private final JsonObject object;

    Fields() {
        this(new JsonObject());
    }

    Fields(JsonElement element) {
        object = element.isJsonObject() ? element.getAsJsonObject() : new JsonObject();
    }

    static JsonElement parse(String text) {
        try {
            return JsonParser.parseString(text);
        } catch (JsonParseException e) {
            return new JsonObject(); // A proxy's error page is not JSON.
        }
    }

    Fields copy() {
        return new Fields(object.deepCopy());
    }

    /** Sets a field, or removes it if the value is null. */
    Fields put(String name, String value) {
        object.addProperty(name, value);
        return value == null ? remove(name) : this;
    }

    /** Sets a field, or removes it if the value is zero. */
    Fields put(String name, Number value) {
        object.addProperty(name, value);
        return value.doubleValue() == 0 ? remove(name) : this;
    }

    Fields put(String name, List<String> values) {
        var array = new JsonArray();
        values.forEach(array::add);
        object.add(name, array);
        return this;
    }

    final void set(String flag) {
        object.addProperty(flag, true);
    }

    Fields putSeconds(String name, long nanos) {
        return put(name, (double) nanos / SECOND);
    }

    private Fields remove(String name) {
        object.remove(name);
        return this;
    }

    boolean has(String name) {
        return object.has(name);
    }

    String text(String name) {
        return object.get(name) instanceof JsonPrimitive value ? value.getAsString() : "";
    }

    long number(String name) {
        return object.get(name) instanceof JsonPrimitive value && value.isNumber() ? value.getAsLong() : 0;
    }

    boolean flag(String name) {
        return object.get(name) instanceof JsonPrimitive value && value.isBoolean() && value.getAsBoolean();
    }

    JsonArray array(String name) {
        return object.get(name) instanceof JsonArray value ? value : new JsonArray();
    }

    List<Fields> objects(String name) {
        var list = new ArrayList<Fields>();
        for (JsonElement element : array(name)) {
            list.add(new Fields(element));
        }
        return list;
    }

    @Override
    public String toString() {
        return object.toString();
    }
}
